using Ublk.Backups.Age;

namespace Ublk.Backups;

/// <summary>What is fixed when a repository is made.</summary>
/// <param name="Recipients">
/// The public keys that chunks are encrypted to; none for a plain repository.
/// </param>
/// <param name="Signature">
/// The recipients, signed with the naming key: who can write to the store cannot add a key of their own.
/// </param>
internal sealed record RepositoryConfig(IReadOnlyList<AgeRecipient> Recipients, string? Signature)
{
    private const string Kind = "qublk-repository";

    public static RepositoryConfig Plain { get; } = new([], null);

    /// <summary>The newest format that its backups may have. Programs that lack it keep away.</summary>
    public int Format { get; init; } = CheckedText.NewestFormat;

    /// <summary>Whether somebody has said that it needs no encryption.</summary>
    public bool IsPlainByChoice { get; init; }

    public bool IsEncrypted => Recipients.Count > 0;

    public static RepositoryConfig Encrypted(IReadOnlyList<AgeRecipient> recipients, NamingKey key) =>
        new(recipients, key.Sign(string.Join(' ', recipients)));

    /// <summary>Reads the file.</summary>
    /// <exception cref="DamageException">Says what is wrong with it.</exception>
    public static RepositoryConfig Parse(ReadOnlySpan<byte> file)
    {
        List<AgeRecipient> recipients = [];
        string? signature = null;
        bool isChoice = false;
        int format = CheckedText.Read(file, Kind, (key, value) =>
        {
            if (key is "recipient")
            {
                recipients.Add(AgeRecipient.Parse(value.ToString()));
            }
            else if (key is "signature")
            {
                signature = value.ToString();
            }
            else if (key is "encryption")
            {
                isChoice = value is "none";
            }
        });
        return new RepositoryConfig(recipients, signature) { Format = format, IsPlainByChoice = isChoice };
    }

    public bool IsSignedBy(NamingKey key) => IsEncrypted && Encrypted(Recipients, key).Signature == Signature;

    public ReadOnlyMemory<byte> ToFile() => CheckedText.Write(Kind, Format, this switch
    {
        { IsEncrypted: true } => [.. Recipients.Select(key => $"recipient {key}"), $"signature {Signature}"],
        { IsPlainByChoice: true } => ["encryption none"],
        _ => (string[])[],
    });
}
