namespace Ublk.Node.Drills.Faults;

/// <summary>
/// One way to harm a node or a replica until a deadline that is fixed when the fault is created. Calls do not
/// overlap. A step that fails throws an exception with an exit code.
/// </summary>
internal interface IFault
{
    /// <summary>The command with which an operator ends the fault on its node.</summary>
    string UndoByHand { get; }

    /// <summary>Sets up whatever ends the fault if this process dies. Harms nothing yet.</summary>
    Task ArmAsync() => Task.CompletedTask;

    /// <summary>Starts the fault.</summary>
    Task BeginAsync();

    /// <summary>
    /// What shows that the fault has taken effect; null if nothing does. The last call counts.
    /// </summary>
    Task<string?> ProveAsync();

    /// <summary>
    /// Ends the fault. It may be repeated, may follow any step, and may be the first call in a process that
    /// cleans up after a dead one.
    /// </summary>
    Task EndAsync();

    /// <summary>The observation that shows the fault is gone; null while there is none.</summary>
    Task<string?> ConfirmEndAsync();
}
