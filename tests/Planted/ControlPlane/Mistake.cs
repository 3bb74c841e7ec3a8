namespace Ublk;

/// <summary>The mistake that tests/ControlSim has selected. eng/sim finds the names in the edits.</summary>
internal static class Mistake
{
    public static bool Is(string name) => name.Equals(AppContext.GetData("mistake"));
}
