using System.Net;
using System.Text.Json.Serialization.Metadata;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>
/// One operation of the admin API. The daemon serves it, the command line calls it, and openapi.json is
/// generated from it and its comment.
/// </summary>
internal abstract record Endpoint
{
    private readonly AccessRole? _role;

    protected Endpoint(FormattableString route, Type request, Type reply)
    {
        Name = route.ToString();
        (Method, Path) = (Name.Split(' ')[0], Name.Split(' ')[1]);
        Parameters = [.. route.GetArguments().Cast<PathParameter>()];
        (RequestType, ReplyType) = (request, reply);
        if (reply == typeof(Nothing))
        {
            Status = HttpStatusCode.NoContent;
        }
        else
        {
            Status = reply == typeof(JobView) && !IsGet ? HttpStatusCode.Accepted : HttpStatusCode.OK;
        }
    }

    /// <summary>Its method and path.</summary>
    public string Name { get; }

    public string Method { get; }

    /// <summary>The path, with the names of its parameters in braces.</summary>
    public string Path { get; }

    public IReadOnlyList<PathParameter> Parameters { get; }

    public Type RequestType { get; }

    public Type ReplyType { get; }

    /// <summary>The status of success.</summary>
    public HttpStatusCode Status { get; init; }

    /// <summary>The least role that may use it over HTTPS. A volume's data may hold any secret.</summary>
    public AccessRole Role
    {
        get => _role ?? (IsGet && !IsData ? AccessRole.Read : AccessRole.Administer);
        init => _role = value;
    }

    /// <summary>Whether the role standby may use it too; its handler keeps to their volumes.</summary>
    public bool IsForStandby { get; init; }

    /// <summary>What a remote client must do instead; null if it may use the operation.</summary>
    public string? RemoteRefusal { get; init; }

    /// <summary>Whether it changes something, and so goes into the audit log.</summary>
    public bool IsAudited
    {
        get => field && !IsGet && !IsData;
        init;
    } = true;

    /// <summary>
    /// Whether it reads or writes a volume's data, or keeps a way to it open. Only the opening is audited: a
    /// backup would push every other record out of the log.
    /// </summary>
    public bool IsData { get; init; }

    /// <summary>False if commands repeat it while they wait, watch or copy, so that it has no span.</summary>
    public bool IsTraced { get; init; } = true;

    /// <summary>Whether the daemon's stop, or the end of a remote access, cancels it.</summary>
    public bool EndsAtStop { get; init; }

    /// <summary>Whether its reply is not indented.</summary>
    public bool IsOneLine { get; init; }

    /// <summary>What "after", the API's only query parameter, means here; null if it is refused.</summary>
    public string? After { get; init; }

    private bool IsGet => Method == "GET";
}

/// <summary>An operation with the types of its bodies: <see cref="Nothing"/> for none.</summary>
internal sealed record Endpoint<TRequest, TReply> : Endpoint
{
    private readonly Func<TRequest, TRequest>? _rules;
    private string? _target;

    /// <param name="route">The method and the path, with a <see cref="PathParameter"/> in each hole.</param>
    /// <param name="rules">Validates the body, in the client and in the daemon.</param>
    public Endpoint(FormattableString route, Func<TRequest, TRequest>? rules = null)
        : base(route, typeof(TRequest), typeof(TReply)) =>
        (_rules, _target) = (rules, Parameters.Count == 0 ? Path : null);

    /// <summary>The request for which an empty body stands; null if the body is required.</summary>
    public TRequest? EmptyBody { get; init; }

    /// <summary>The path and query to call.</summary>
    public string Target => _target ?? throw new InvalidOperationException($"{Name} needs its parameters");

    /// <summary>The same operation, with a value for each parameter of its path.</summary>
    /// <exception cref="Common.CommandException">A value is not valid.</exception>
    public Endpoint<TRequest, TReply> For(params object[] values)
    {
        string target = Path;
        for (int i = 0; i < Parameters.Count; i++)
        {
            target = target.Replace(
                Parameters[i].ToString(), Parameters[i].Check($"{values[i]}"), StringComparison.Ordinal);
        }

        return this with { _target = target };
    }

    /// <summary>The same operation, with a value for "after"; null for none.</summary>
    public Endpoint<TRequest, TReply> Since(ulong? after) =>
        after is null ? this : this with { _target = $"{Target}?after={after}" };

    /// <exception cref="Common.CommandException">The request is not valid.</exception>
    public TRequest Checked(TRequest request) => _rules is null ? request : _rules(request);

    public JsonTypeInfo<TRequest> RequestIn(AdminJson json) =>
        (JsonTypeInfo<TRequest>)json.GetTypeInfo(RequestType)!;

    public JsonTypeInfo<TReply> ReplyIn(AdminJson json) => (JsonTypeInfo<TReply>)json.GetTypeInfo(ReplyType)!;
}
