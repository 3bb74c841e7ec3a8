using System.Text.Json;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Peers;

/// <summary>Puts a question to any node of the cluster, this one included.</summary>
/// <param name="own">This node's handlers.</param>
/// <param name="ownNumber">Its number.</param>
/// <param name="peers">The clients for other nodes.</param>
internal sealed class PeerQuestions(QuestionRoutes own, uint ownNumber, PeerClients peers)
{
    /// <summary>Asks a node.</summary>
    /// <exception cref="CommandException">
    /// The node refused; with <see cref="ExitCode.TimedOut"/> if it did not answer, and with
    /// <see cref="ExitCode.NotFound"/> if its release does not know the question.
    /// </exception>
    public async Task<TAnswer> AskAsync<TOrder, TAnswer>(
        NodeRecord node, Question<TOrder, TAnswer> question, TOrder order,
        CancellationToken cancellationToken)
    {
        byte[] body = JsonSerializer.SerializeToUtf8Bytes(order, question.Order);
        if (node.Id != ownNumber)
        {
            return await new RemoteAgent(peers.To(node.Address), node.Name).AskAsync(
                question.Path, body, question.Answer, question.Limit, cancellationToken)
                    .ConfigureAwait(false);
        }

        try
        {
            return QuestionRoutes.Read(
                await own.AnswerAsync(question.Path, body, cancellationToken).ConfigureAwait(false),
                question.Answer);
        }
        catch (Exception failure) when (failure is not CommandException && ExitCodes.Of(failure) is { } code)
        {
            throw new CommandException(code, failure.Message);
        }
    }
}
