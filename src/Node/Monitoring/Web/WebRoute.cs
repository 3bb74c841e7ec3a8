using Microsoft.AspNetCore.Http;

namespace Ublk.Node.Monitoring.Web;

/// <summary>A path of the web listener. It answers GET only: nothing there changes the cluster.</summary>
/// <param name="Path">The path, with names in braces.</param>
/// <param name="Answer">Writes the reply. A CommandException becomes a problem document.</param>
internal sealed record WebRoute(string Path, RequestDelegate Answer);
