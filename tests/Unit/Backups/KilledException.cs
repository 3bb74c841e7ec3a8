namespace Ublk.Tests.Unit.Backups;

/// <summary>Stands for the death of a process. No handler takes it for a failure of the store.</summary>
internal sealed class KilledException : Exception;
