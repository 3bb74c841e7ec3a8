using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Access;

/// <summary>The verb <c>access</c>: who may administer the cluster from another host.</summary>
internal static class AccessCommands
{
    /// <summary>The command group.</summary>
    public static Command Build() =>
        new Verb("access", "Manage access files for remote administration",
            "An access file holds the key with which a client reaches the cluster over HTTPS.")
        {
            Create(), List(), Revoke(), AccessFileCommands.Import(), AccessFileCommands.Refresh(),
        }.AsksDaemon();

    private static Command Create()
    {
        Argument<string> name = Name();
        Option<AccessRole?> role = AdminVerb.WordOption<AccessRole>("--role",
            "read: only view; operate: also attach, detach, move, share, scrub, drill and maintain; " +
            "administer: everything; standby: only follow the volumes of --volumes from another cluster");
        role.Required = true;
        var volumes = new Option<string?>("--volumes")
        {
            Description = "For the role standby: the volumes that it may read", HelpName = "NAME,...",
        };
        var expires = new Option<long>("--expires")
        {
            Description = "End the access after this time, such as 90d (default: never)",
            HelpName = "DURATION", CustomParser = ArgumentParsers.Duration,
        };
        var to = new Option<string?>("--output")
        {
            Description = "Write a new file that only this user can read, instead of printing it",
            HelpName = "FILE",
        };
        return new Verb("create", "Create an access file for a remote client",
            "The file holds a private key, and is printed only once.",
            examples: ["access create ci --role operate --expires 90d --output ci.json"])
        {
            name, role, volumes, expires, to, Idempotency.IfNotExists,
        }.Changes(async session =>
        {
            string? path = session.Value(to) is { } given ? Path.GetFullPath(given) : null;
            var key = AccessKey.Create(AccessRequest.NameOf(session.Value(name)));
            AccessRequest request = AccessRequest.Checked(new AccessRequest(
                session.Value(name), session.Value(role)!.Value, key.Hash,
                session.Value(expires) is > 0 and long seconds ? seconds : null)
            {
                Volumes = session.Value(volumes)?.Split(',', StringSplitOptions.TrimEntries),
            });
            try
            {
                return session.Value(Idempotency.IfNotExists) &&
                    await FindAsync(session, request.Name) is { } known
                    ? Keep(session, known, request)
                    : await CreateAsync(session, request, key, path);
            }
            catch (CommandException refused) when (
                refused.Code == ExitCode.Busy && session.Value(Idempotency.IfNotExists))
            {
                // A concurrent run may have created it meanwhile.
                if (await FindAsync(session, request.Name) is { } known)
                {
                    return Keep(session, known, request);
                }

                throw;
            }
        });
    }

    private static int Keep(AdminSession session, AccessView known, AccessRequest wanted)
    {
        string? problem = DifferenceOf(known, wanted, session.Context.Time.GetUtcNow());
        return problem is not null
            ? throw new CommandException(ExitCode.Busy,
                $"access {known.Name} exists, but {problem}",
                $"revoke it first: qublk access revoke {known.Name}")
            : session.Answer(isChanged: false, known, AdminJson.Default.AccessView, (_, output) =>
                output.Remark($"access {known.Name} exists already; its file cannot be made again"));
    }

    private static async Task<int> CreateAsync(
        AdminSession session, AccessRequest request, AccessKey key, string? path)
    {
        if (Path.Exists(path))
        {
            throw new CommandException(
                ExitCode.Busy, $"{path} exists, and may hold the only copy of a key", "name a new file");
        }

        RemoteView cluster = await session.Cluster.CallAsync(AccessApi.Remote, session.Ended);
        AccessView access = await AdmitAsync(session, request);
        var file = AccessFile.Of(access, key, cluster);
        try
        {
            if (path is null)
            {
                session.Output.KeepPrivate();
                session.Output.Text(file.Text());
            }
            else
            {
                AccessFiles.Write(path, file);
                _ = session.Answer(
                    isChanged: true, access, AdminJson.Default.AccessView, (_, output) => output.Say(path));
            }
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is { } code)
        {
            // Nobody has its key, and it would block its name.
            await session.Cluster.CallAsync(AccessApi.RevokeAccess.For(access.Name), session.Ended);
            throw new CommandException(
                code, $"the access file cannot be written, so no access was made: {failure.Message}");
        }

        if (!session.Output.IsJson)
        {
            session.Output.Remark(
                $"access {access.Name} may {(access.Volumes is null ? file.Role : "follow its volumes")}; " +
                "the file holds its key, so hand it over in private; then, " + (access.Volumes is { } names
                    ? $"in the other cluster: qublk standby create {string.Join(',', names)} --from FILE"
                    : "on the other host: qublk access import FILE --as NAME"));
        }

        AccessFileCommands.RemarkOn(cluster, session.Output);
        return (int)ExitCode.Success;
    }

    // The key exists only in this process, so Ctrl-C does not end the wait, and a lost reply is explained.
    private static async Task<AccessView> AdmitAsync(AdminSession session, AccessRequest request)
    {
        try
        {
            return await session.Cluster.CallAsync(AccessApi.CreateAccess, request, CancellationToken.None);
        }
        catch (CommandException unsure) when (unsure.Code is ExitCode.Failure or ExitCode.TimedOut)
        {
            throw new CommandException(unsure.Code,
                $"{unsure.Message}. If the access was made, nobody has its key",
                $"before you try again, run: qublk access revoke {request.Name} --if-exists");
        }
    }

    private static Command List() => new Command("list", "List all accesses").Runs(async session =>
        session.Answer(
            await session.Cluster.CallAsync(AccessApi.Accesses, session.Ended),
            AdminJson.Default.IReadOnlyListAccessView,
            (accesses, output) => Show(accesses, session.Context.Time.GetUtcNow(), output)));

    private static Command Revoke()
    {
        Argument<string> name = Name();
        return new Verb("revoke", "Revoke an access",
            "All nodes refuse it, also on connections that are already open.",
            examples: ["access revoke ci"])
        {
            name, Idempotency.IfExists,
        }.Changes(async session =>
        {
            string access = session.Value(name);
            bool isChanged = await session.RemoveAsync(
                () => session.Cluster.CallAsync(AccessApi.RevokeAccess.For(access), session.Ended),
                async () => await FindAsync(session, access) is not null);
            return session.Answer(
                isChanged, access,
                isChanged ? $"access {access} is revoked" : $"there is no access {access}");
        });
    }

    private static async Task<AccessView?> FindAsync(AdminSession session, string name) =>
        (await session.Cluster.CallAsync(AccessApi.Accesses, session.Ended))
            .FirstOrDefault(access => access.Name == name);

    private static Argument<string> Name() => new("NAME") { Description = "Name of the access" };

    private static void Show(IReadOnlyList<AccessView> accesses, DateTimeOffset now, Output output)
    {
        if (accesses.Count == 0)
        {
            output.Say("no accesses; create one with 'qublk access create NAME --role read'");
            return;
        }

        output.Table(["ACCESS", "ROLE", "CREATED", "EXPIRES"], accesses.Select(access => new[]
        {
            access.Name,
            ValueWords.Of(access.Role) + (access.Volumes is { } names ? $" of {Phrase.And(names)}" : ""),
            $"{access.CreatedAt:u}",
            access.ExpiresAt is { } end ? $"{end:u}{(end <= now ? " (expired)" : "")}" : "never",
        }));
    }

    private static string? DifferenceOf(AccessView known, AccessRequest wanted, DateTimeOffset now)
    {
        if (known.Role != wanted.Role)
        {
            return $"has the role {ValueWords.Of(known.Role)}";
        }

        if (known.Volumes?.ToHashSet(StringComparer.Ordinal).SetEquals(wanted.Volumes!) == false)
        {
            return $"may read {Phrase.And(known.Volumes)}";
        }

        return known.ExpiresAt <= now ? "has expired" : null;
    }
}
