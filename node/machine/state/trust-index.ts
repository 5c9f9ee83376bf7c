/**
 * Finds the trust rules that match an identity, without visiting the rules of all users. Each rule is indexed under one
 * of its conditions. Which one depends on the order of insertion, so it is not part of the state and affects no result.
 */

import { claimValues, type Identity, matchesRule, parseRule, type TrustRule } from '../../../wire/model/trust.ts'

export interface TrustMatch {
  readonly user: string
  readonly rule: string
}

/** A rule, with the issuer, claim and value under which it is indexed. */
export interface TrustEntry extends TrustMatch {
  readonly issuer: string
  readonly claim: string
  readonly value: string
}

export class TrustIndex {
  /** The entries by issuer, claim and value. */
  readonly #issuers = new Map<string, Map<string, Map<string, Set<TrustEntry>>>>()
  #size = 0
  #chars = 0

  /** The number of rules of all users. */
  get size(): number {
    return this.#size
  }

  /** The total length of these rules. */
  get chars(): number {
    return this.#chars
  }

  /** The issuers that the rules name, in no fixed order. */
  get issuers(): string[] {
    return [...this.#issuers.keys()]
  }

  /** Adds a valid rule. */
  add(user: string, rule: string): TrustEntry {
    const { issuer, conditions } = parseRule(rule) as TrustRule
    const claims = this.#issuers.getOrInsertComputed(issuer, () => new Map())
    // Choose the rarest condition, since many rules may share one, such as a namespace.
    const counts = conditions.map(({ claim, value }) => claims.get(claim)?.get(value)?.size ?? 0)
    const { claim, value } = conditions[counts.indexOf(Math.min(...counts))]!
    const entry = { user, rule, issuer, claim, value }
    const values = claims.getOrInsertComputed(claim, () => new Map())
    values.getOrInsertComputed(value, () => new Set()).add(entry)
    this.#size++
    this.#chars += rule.length
    return entry
  }

  delete(entry: TrustEntry): void {
    const claims = this.#issuers.get(entry.issuer)!
    const values = claims.get(entry.claim)!
    const entries = values.get(entry.value)!
    entries.delete(entry)
    if (entries.size === 0) values.delete(entry.value)
    if (values.size === 0) claims.delete(entry.claim)
    if (claims.size === 0) this.#issuers.delete(entry.issuer)
    this.#size--
    this.#chars -= entry.rule.length
  }

  /** All rules that match the identity, sorted by user and then by rule. */
  matching(identity: Identity): TrustMatch[] {
    const found: TrustMatch[] = []
    for (const [claim, values] of this.#issuers.get(identity.issuer) ?? []) {
      for (const value of new Set(claimValues(identity, claim))) {
        for (const { user, rule } of values.get(value) ?? [])
          if (matchesRule(rule, identity)) found.push({ user, rule })
      }
    }
    return found.sort((a, b) => ((a.user === b.user ? a.rule < b.rule : a.user < b.user) ? -1 : 1))
  }
}
