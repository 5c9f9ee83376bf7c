/** Finds the patterns that may match a channel, by the literal text with which each begins. */
export class PrefixIndex<Pattern> {
  /** The patterns by the length of their prefix, and then by that prefix. */
  readonly #byLength = new Map<number, Map<string, Set<Pattern>>>()

  add(prefix: string, pattern: Pattern): void {
    const byPrefix = this.#byLength.get(prefix.length) ?? new Map<string, Set<Pattern>>()
    this.#byLength.set(prefix.length, byPrefix)
    byPrefix.set(prefix, (byPrefix.get(prefix) ?? new Set<Pattern>()).add(pattern))
  }

  delete(prefix: string, pattern: Pattern): void {
    const byPrefix = this.#byLength.get(prefix.length)!
    const patterns = byPrefix.get(prefix)!
    patterns.delete(pattern)
    if (patterns.size === 0) byPrefix.delete(prefix)
    if (byPrefix.size === 0) this.#byLength.delete(prefix.length)
  }

  /** An escape in the channel's name may stand for any character. So only the text before it can rule a pattern out. */
  candidates(channel: string): Pattern[] {
    const escapeAt = channel.indexOf('%')
    const literal = escapeAt < 0 ? channel : channel.slice(0, escapeAt)
    const found: Pattern[] = []
    for (const [length, byPrefix] of this.#byLength) {
      if (length <= literal.length) found.push(...(byPrefix.get(literal.slice(0, length)) ?? []))
      else if (escapeAt >= 0)
        for (const [prefix, patterns] of byPrefix) if (prefix.startsWith(literal)) found.push(...patterns)
    }
    return found
  }
}
