/**
 * A claim is an object with which a cluster marks a folder of the bucket as its own (ADR 53). The object's name encodes
 * a point in the cluster's Raft log. Two clusters that began with the same data have different Raft terms afterwards,
 * so each can recognize the other's claims.
 */
import { includesPoint, isForgotten, type TermSpan } from '../../../wire/model/links/term-history.ts'

export const CLAIM_PREFIX = 'claim.'

export interface Claim {
  readonly name: string
  readonly termFirstMs: number
  readonly index: number
}

export function claimNameOf({ term, firstMs, lastIndex }: TermSpan): string {
  return `${CLAIM_PREFIX}${term}-${firstMs}-${lastIndex}`
}

export function parseClaim(name: unknown): Claim | undefined {
  const match = typeof name === 'string' && /^claim\.\d{1,16}-(\d{1,16}(?:\.\d{1,20})?)-(\d{1,16})$/.exec(name)
  return match ? { name: match[0], termFirstMs: Number(match[1]), index: Number(match[2]) } : undefined
}

/**
 * Whether this cluster, whose recent Raft terms are `terms`, has written the claim. A claim may be older than all these
 * terms. It then counts as this cluster's if it precedes `last`, the cluster's latest claim. That is safe, because the
 * cluster wrote `last` only after finding no claim of another cluster.
 */
export function isOwnClaim(
  { termFirstMs, index }: Claim,
  terms: readonly TermSpan[],
  last: Claim | undefined,
): boolean {
  if (includesPoint(terms, [termFirstMs, index])) return true
  return last !== undefined && isForgotten(terms, termFirstMs) && termFirstMs <= last.termFirstMs && index <= last.index
}
