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
}

/// <summary>Finds each <see cref="Idiom"/> in C# text with the compiler's parser.</summary>
internal static class Idioms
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
        InvocationExpressionSyntax call when SplitsMessage(call) => Idiom.SplitMessage,
        _ => null,
    };

    private static bool HasBranch(ConditionalExpressionSyntax choice, Func<ExpressionSyntax, bool> matches) =>
        matches(Unwrap(choice.WhenTrue)) || matches(Unwrap(choice.WhenFalse));

    private static bool IsConditional(ExpressionSyntax expression) =>
        expression is ConditionalExpressionSyntax;

    private static bool IsCompletedTask(ExpressionSyntax expression) =>
        expression is MemberAccessExpressionSyntax { Name.Identifier.Text: "CompletedTask" };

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
