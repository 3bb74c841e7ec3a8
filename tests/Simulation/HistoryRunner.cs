using System.Globalization;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation;

/// <summary>
/// Runs histories, each from its own seed, until enough have run, time is up, or many have violated a
/// guarantee. Started by eng/sim, which has checked the options.
/// </summary>
internal sealed class HistoryRunner
{
    private const int SeedsAtOnce = 16;

    // A long run continues after a failure; beyond this many, further failures add nothing.
    private const int MaxFailures = 20;

    private readonly Lock _lock = new();
    private readonly TimeProvider _time = TimeProvider.System;
    private readonly long _begin = TimeProvider.System.GetTimestamp();
    private readonly HistoryKind _kind;
    private readonly ulong _first;
    private readonly ulong _end;
    private readonly TimeSpan _limit;
    private ulong _next;
    private long _done;
    private long _secondLosses;
    private long _sparingJoins;
    private long _startsAfterOutage;
    private long _snapshots;
    private long _holesSkipped;
    private long _unverifiedRot;
    private long _backlogs;
    private long _excluding;
    private long _imagesRefused;
    private long _ringsCutOff;
    private long _lossesTold;
    private ulong _fingerprint;
    private int _failed;
    private (ulong Seed, Exception Why)? _failure;

    private HistoryRunner(HistoryKind kind, ulong first, ulong seeds, double minutes)
    {
        _kind = kind;
        _first = first;
        _next = first;
        _end = seeds == 0 ? ulong.MaxValue : first + seeds;
        _limit = minutes == 0 ? TimeSpan.MaxValue : TimeSpan.FromMinutes(minutes);
    }

    /// <summary>Runs histories.</summary>
    /// <param name="args">First seed, seeds (0: no limit), minutes (0: no limit), jobs.</param>
    /// <returns>0, or 1 if a guarantee was violated.</returns>
    public static async Task<int> RunAsync(HistoryKind kind, string[] args)
    {
        var runner = new HistoryRunner(
            kind,
            ulong.Parse(args[0], CultureInfo.InvariantCulture),
            ulong.Parse(args[1], CultureInfo.InvariantCulture),
            double.Parse(args[2], CultureInfo.InvariantCulture));
        int jobs = int.Parse(args[3], CultureInfo.InvariantCulture);
        var running = new Task[jobs];
        for (int job = 0; job < jobs; job++)
        {
            running[job] = Task.Run(runner.RunJob);
        }

        await Task.WhenAll(running);
        return runner.Report();
    }

    private void RunJob()
    {
        using var pools = new WorldPools();
        while (TryTake(out ulong seed, out ulong end))
        {
            for (; seed < end; seed++)
            {
                RunOne(seed, pools);
            }
        }
    }

    private void RunOne(ulong seed, WorldPools pools)
    {
        SimulatedHistory history = default;
        Exception? why = null;
        try
        {
            history = SimulatedHistory.Run(_kind, seed, pools);
        }
        catch (Exception exception)
        {
            why = exception;
        }

        lock (_lock)
        {
            _done++;
            _fingerprint += history.Fingerprint;
            _secondLosses += history.HasSecondLoss ? 1 : 0;
            _sparingJoins += history.SparingJoins;
            _startsAfterOutage += history.StartsAfterOutage;
            _snapshots += history.Snapshots;
            _holesSkipped += history.HolesSkipped;
            _unverifiedRot += history.UnverifiedRot > 0 ? 1 : 0;
            _backlogs += history.Backlogs > 0 ? 1 : 0;
            _excluding += history.Exclusions > 0 ? 1 : 0;
            _imagesRefused += history.ImagesRefused;
            _ringsCutOff += history.RingsCutOff;
            _lossesTold += history.LossesTold;
            if (why is not null)
            {
                _failed++;
                _failure = _failure?.Seed < seed ? _failure : (seed, why);
                Console.Error.WriteLine($"seed {seed} failed: {why.Message.Split('\n')[0]}");
            }
        }
    }

    private bool TryTake(out ulong seed, out ulong end)
    {
        lock (_lock)
        {
            seed = _next;
            end = Math.Min(_end, seed + SeedsAtOnce);
            bool isOver = _failed >= MaxFailures || _time.GetElapsedTime(_begin) >= _limit;
            if (isOver || seed >= _end)
            {
                return false;
            }

            _next = end;
            return true;
        }
    }

    private int Report()
    {
        TimeSpan time = _time.GetElapsedTime(_begin);
        if (_failure is { } failure)
        {
            Console.Error.WriteLine($"the history of seed {failure.Seed}: {failure.Why}");
            Console.Error.WriteLine($"its world: {SimulationOptions.Draw(_kind, failure.Seed)}");
            string kind = _kind switch
            {
                HistoryKind.SecondLoss => " --second-loss",
                HistoryKind.Snapshots => " --snapshots",
                HistoryKind.Witness => " --witness",
                HistoryKind.Rot => " --rot",
                HistoryKind.Growth => " --growth",
                _ => "",
            };
            Console.Error.WriteLine($"replay it: eng/sim{kind} --first {failure.Seed} --seeds 1");
        }

        double perMinute = _done / Math.Max(time.TotalMinutes, 1e-9);
        Console.WriteLine(
            $"{_done} histories from seed {_first}, {_secondLosses} with a second loss, " +
            $"{_backlogs} with a backlog that was caught up, " +
            $"{_sparingJoins} joins that spared hot regions, " +
            $"{_startsAfterOutage} followers of a voided leader, " +
            $"{_excluding} with an exclusion, {_snapshots} snapshots, {_imagesRefused} lost images, " +
            $"{_holesSkipped} holes that no resync copied, " +
            $"{_unverifiedRot} with rot that only a comparison could tell, " +
            $"{_ringsCutOff} crashes during a move to a longer ring, " +
            $"{_lossesTold} losses of unflushed writes, {_failed} failed, in " +
            $"{time.TotalSeconds:F1} s ({perMinute:F0} a minute), fingerprint {_fingerprint:x16}");
        return _failure is null ? 0 : 1;
    }
}
