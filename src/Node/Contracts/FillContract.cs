namespace Ublk.Node.Contracts;

/// <summary>A request to fill a volume that was created as filling, from its beginning.</summary>
/// <param name="Source">Names what is copied, as <see cref="VolumeRequest.Filling"/> does.</param>
internal sealed record FillRequest(string Source);

/// <summary>One attempt to fill a volume.</summary>
/// <param name="Id">Names it in later requests: 1 to 128 lowercase letters, digits, '-' and '.'.</param>
/// <param name="Node">The node that writes.</param>
/// <param name="SizeBytes">The volume's size.</param>
/// <param name="BlockBytes">The volume's logical block.</param>
internal sealed record FillView(string Id, string Node, long SizeBytes, int BlockBytes);
