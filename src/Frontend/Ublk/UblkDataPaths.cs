namespace Ublk.Frontend.Ublk;

/// <summary>How payload moves between a request and the server.</summary>
public enum UblkDataPath
{
    /// <summary>The kernel copies to and from memory that each tag has for itself. Every kernel.</summary>
    PlainCopy,
    /// <summary>The server copies, with pread and pwrite on the character device (6.5).</summary>
    UserCopy,
    /// <summary>The server registers a request's pages in its ring, and removes them (6.15).</summary>
    ExplicitBuffers,
    /// <summary>The kernel registers a request's pages in the ring that fetched it (6.16).</summary>
    AutoBuffers,
}

/// <summary>Chooses a data path from the driver's features or a device's flags; pure functions.</summary>
public static class UblkDataPaths
{
    private const UblkFeatures CopyModes =
        UblkFeatures.UserCopy | UblkFeatures.SupportZeroCopy | UblkFeatures.AutoBufferRegistration;

    /// <summary>The name of a path in options and reports.</summary>
    public static string Name(this UblkDataPath path) => path switch
    {
        UblkDataPath.AutoBuffers => "auto-buffers",
        UblkDataPath.ExplicitBuffers => "explicit-buffers",
        UblkDataPath.UserCopy => "user-copy",
        _ => "plain-copy",
    };

    /// <summary>Whether a target may get a request's own pages.</summary>
    public static bool Registers(this UblkDataPath path) =>
        path is UblkDataPath.AutoBuffers or UblkDataPath.ExplicitBuffers;

    /// <summary>The device flags of a path. User copy serves what cannot be registered.</summary>
    public static UblkFeatures Flags(this UblkDataPath path) => path switch
    {
        UblkDataPath.AutoBuffers => CopyModes,
        UblkDataPath.ExplicitBuffers => UblkFeatures.UserCopy | UblkFeatures.SupportZeroCopy,
        UblkDataPath.UserCopy => UblkFeatures.UserCopy,
        _ => UblkFeatures.None,
    };

    /// <summary>The fastest path that a driver's features, or any program's device, name.</summary>
    public static UblkDataPath Best(UblkFeatures features)
    {
        if (features.HasFlag(UblkFeatures.AutoBufferRegistration))
        {
            return UblkDataPath.AutoBuffers;
        }

        if (features.HasFlag(UblkFeatures.SupportZeroCopy))
        {
            return UblkDataPath.ExplicitBuffers;
        }

        return features.HasFlag(UblkFeatures.UserCopy) ? UblkDataPath.UserCopy : UblkDataPath.PlainCopy;
    }

    /// <summary>The path of a new device.</summary>
    /// <exception cref="UblkException">The kernel lacks the path that is forced.</exception>
    public static UblkDataPath ForNew(UblkFeatures features, UblkDeviceOptions options)
    {
        UblkDataPath best = Best(features, options);
        if (options.DataPath is not { } forced || Allows(features, forced, options))
        {
            return options.DataPath ?? best;
        }

        (string what, string kernel) = forced switch
        {
            UblkDataPath.AutoBuffers => ("UBLK_F_AUTO_BUF_REG", "6.16"),
            UblkDataPath.UserCopy => ("UBLK_F_USER_COPY", "6.5"),
            _ when options.FetchLoops.Count > 0 => ("UBLK_F_BUF_REG_OFF_DAEMON, for --fetch-loops", "6.17"),
            _ => ("UBLK_F_SUPPORT_ZERO_COPY", "6.15"),
        };
        throw new UblkException(UblkError.KernelTooOld,
            $"this kernel lacks the data path {forced.Name()} ({what}); use Linux {kernel} or later, or " +
            $"leave out --data-path to get {best.Name()}");
    }

    /// <summary>
    /// The path of a device that exists. Its flags are fixed and its users wait, so a forced path that they
    /// rule out gives way to the best one that they allow.
    /// </summary>
    public static UblkDataPath ForExisting(UblkFeatures flags, UblkDeviceOptions options) =>
        options.DataPath is { } forced and not UblkDataPath.PlainCopy && Allows(flags, forced, options)
            ? forced : Best(flags, options);

    private static UblkDataPath Best(UblkFeatures features, UblkDeviceOptions options)
    {
        UblkDataPath path = options.UsesAutoBuffers ? UblkDataPath.AutoBuffers : UblkDataPath.UserCopy;
        while (!Allows(features, path, options))
        {
            path--;
        }

        return path;
    }

    private static bool Allows(UblkFeatures features, UblkDataPath path, UblkDeviceOptions options) =>
        features.HasFlag(path.Flags()) && (options.FetchLoops.Count == 0 || path switch
        {
            UblkDataPath.AutoBuffers => false, // The pages would be in the ring that moves no data.
            UblkDataPath.ExplicitBuffers => features.HasFlag(UblkFeatures.BufferRegistrationOffDaemon),
            _ => true,
        });
}
