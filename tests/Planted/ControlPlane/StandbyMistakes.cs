namespace Ublk.ControlPlane;

/// <summary>The mistakes of Standbys.edits.</summary>
internal enum StandbyMistake
{
    None,
    VersionIgnored,
    HalfIsPromoted,
    SourceNotDemoted,
    SwitchNotConfirmed,
    AgeFromTheEnd,
    DataNotCompared,
}

internal static class StandbyMistakes
{
    [field: ThreadStatic]
    public static StandbyMistake Made { get; set; }

    public static bool Make(StandbyMistake mistake) => Made == mistake;
}
