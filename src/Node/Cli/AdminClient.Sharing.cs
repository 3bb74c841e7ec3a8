using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <content>Volumes on two nodes.</content>
internal sealed partial class AdminClient
{
    public Task<VolumeView> ShareAsync(
        string volume, ShareRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/share", ShareRequest.Checked(request), s_json.ShareRequest,
            s_json.VolumeView, cancellationToken);

    public Task<VolumeView> UnshareAsync(
        string volume, UnshareRequest request, CancellationToken cancellationToken) =>
        PostAsync($"{Volume(volume)}/unshare", UnshareRequest.Checked(request), s_json.UnshareRequest,
            s_json.VolumeView, cancellationToken);
}
