using System.Text.RegularExpressions;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>A way of writing C# that this project does not use.</summary>
public enum Idiom
{
    /// <summary>A conditional expression has a completed task as a branch.</summary>
    ConditionalTask,
    /// <summary>The value of a conditional expression is discarded.</summary>
    DiscardedConditional,
    /// <summary>A conditional expression has another one as a branch.</summary>
    ChainedConditional,
    /// <summary>A text is split at "; ", or searched for it.</summary>
    SplitMessage,
    /// <summary>A task is discarded, so that nobody would see its failure.</summary>
    DiscardedTask,
}

/// <summary>Finds each <see cref="Idiom"/> in C# text with the compiler's parser.</summary>
internal static partial class Idioms
{
    public static IEnumerable<(Idiom Idiom, SyntaxNode Node)> In(string code)
    {
        foreach (SyntaxNode node in CSharpSyntaxTree.ParseText(code).GetRoot().DescendantNodes())
        {
            if (Of(node) is { } idiom)
            {
                yield return (idiom, node);
            }
        }
    }

    private static Idiom? Of(SyntaxNode node) => node switch
    {
        ConditionalExpressionSyntax choice when HasBranch(choice, IsCompletedTask) => Idiom.ConditionalTask,
        ConditionalExpressionSyntax choice when HasBranch(choice, IsConditional) => Idiom.ChainedConditional,
        AssignmentExpressionSyntax { Left: IdentifierNameSyntax { Identifier.Text: "_" } } discard
            when IsConditional(Unwrap(discard.Right)) => Idiom.DiscardedConditional,
        AssignmentExpressionSyntax { Left: IdentifierNameSyntax { Identifier.Text: "_" } } discard
            when StartsTask(Unwrap(discard.Right)) => Idiom.DiscardedTask,
        InvocationExpressionSyntax call when SplitsMessage(call) => Idiom.SplitMessage,
        _ => null,
    };

    private static bool HasBranch(ConditionalExpressionSyntax choice, Func<ExpressionSyntax, bool> matches) =>
        matches(Unwrap(choice.WhenTrue)) || matches(Unwrap(choice.WhenFalse));

    private static bool IsConditional(ExpressionSyntax expression) =>
        expression is ConditionalExpressionSyntax;

    private static bool IsCompletedTask(ExpressionSyntax expression) =>
        expression is MemberAccessExpressionSyntax { Name.Identifier.Text: "CompletedTask" };

    private static bool StartsTask(ExpressionSyntax expression) => expression switch
    {
        ConditionalAccessExpressionSyntax access => StartsTask(access.WhenNotNull),
        InvocationExpressionSyntax call =>
            TaskMethod().IsMatch(string.Concat(call.Expression.DescendantTokens().Select(one => one.Text))),
        _ => false,
    };

    [GeneratedRegex(@"(Async|AsTask|ContinueWith|StartNew|ConfigureAwait|^Task\.\w+)(<[^()]+>)?$")]
    private static partial Regex TaskMethod();

    private static bool SplitsMessage(InvocationExpressionSyntax call) =>
        call.Expression.GetLastToken().Text is "Split" or "IndexOf" or "LastIndexOf" &&
        call.ArgumentList.DescendantTokens().Any(token => token.Value is "; ");

    private static ExpressionSyntax Unwrap(ExpressionSyntax expression) => expression switch
    {
        ParenthesizedExpressionSyntax parentheses => Unwrap(parentheses.Expression),
        CastExpressionSyntax cast => Unwrap(cast.Expression),
        _ => expression,
    };
}
