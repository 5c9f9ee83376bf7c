/**
 * A claim is an object in the cluster's folder of the bucket, whose name is a point in the cluster's log (ADR 59). Two
 * clusters that began with the same data have different terms afterwards, so each can recognize the claims of the other.
 */
import { includesPoint, isForgotten, type TermSpan } from '../../../wire/model/links/term-history.ts'

/** The beginning of the name of every claim. */
export const CLAIM_PREFIX = 'claim.'

export interface Claim {
  readonly name: string
  readonly termFirstMs: number
  readonly index: number
}

export function claimNameOf({ term, firstMs, lastIndex }: TermSpan): string {
  return `${CLAIM_PREFIX}${term}-${firstMs}-${lastIndex}`
}

/** Parses the name of a claim object. Returns undefined if the name is malformed. */
export function parseClaim(name: unknown): Claim | undefined {
  const match = typeof name === 'string' && /^claim\.\d{1,16}-(\d{1,16}(?:\.\d{1,20})?)-(\d{1,16})$/.exec(name)
  return match ? { name: match[0], termFirstMs: Number(match[1]), index: Number(match[2]) } : undefined
}

/**
 * Whether the cluster with these Raft terms has written the claim. A claim older than all known terms counts as the
 * cluster's own if it precedes `last`, since the cluster wrote `last` only after finding no other cluster's claim.
 */
export function isOwnClaim(
  { termFirstMs, index }: Claim,
  terms: readonly TermSpan[],
  last: Claim | undefined,
): boolean {
  if (includesPoint(terms, [termFirstMs, index])) return true
  return last !== undefined && isForgotten(terms, termFirstMs) && termFirstMs <= last.termFirstMs && index <= last.index
}
