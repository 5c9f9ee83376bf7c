/** Lists and writes the claims in a folder of a store, and compares them with the cluster's history (ADR 59). */
import { includesPoint, TERMS_KEPT_MAX, type TermSpan } from '../../../wire/model/links/term-history.ts'
import {
  type BucketIdentity,
  CLAIM_PREFIX,
  type Claim,
  claimNameOf,
  isOwnClaim,
  parseClaim,
} from '../../machine/index.ts'
import { type BucketContext, listAll } from '../context.ts'
import { BucketError } from '../store.ts'

/** The size limit for the content of a claim. It is large enough for `TERMS_KEPT_MAX` Raft terms. */
const CLAIM_BYTES_MAX = 256 * 1024

type Folder = Pick<BucketIdentity, 'name' | 'path'>

export interface FolderOptions extends BucketContext {
  /** Resolves when this node has applied all that was committed before the call. Rejects without a quorum. */
  readonly catchUp: () => Promise<unknown>
}

export interface ComparedClaims {
  /** The cluster's own claims, the oldest first. */
  readonly own: readonly Claim[]
  /** The claims of other clusters, the oldest first. */
  readonly foreign: readonly Claim[]
  readonly isShared: boolean
}

async function listClaims(context: BucketContext, { name, path }: Folder): Promise<Claim[]> {
  const objects = await listAll(context, name, path + CLAIM_PREFIX)
  return objects.flatMap(({ key }) => parseClaim(key.slice(path.length)) ?? []).sort((a, b) => a.index - b.index)
}

/** Splits a folder's claims into own and foreign. Catches up after listing, or a new own claim would look foreign. */
export async function compareClaims(options: FolderOptions, folder: Folder): Promise<ComparedClaims> {
  const { catchUp, machine } = options
  const claims = await listClaims(options, folder)
  await catchUp()
  const terms = machine.lastTerms(TERMS_KEPT_MAX)
  const own = claims.filter((claim) => isOwnClaim(claim, terms, machine.bucket.current?.claim))
  const ownSet = new Set(own)
  const foreign = claims.filter((claim) => !ownSet.has(claim))
  return { own, foreign, isShared: own.length < claims.length }
}

/**
 * Whether the list has the claim `last` or a newer claim. A newer claim counts because writing it deletes older ones.
 */
export function reaches(claims: readonly Claim[], last: Claim | undefined): boolean {
  return last !== undefined && claims.some(({ index }) => index >= last.index)
}

/**
 * Whether the writer of the newest of these claims has had the cluster's last claim in its history. Only such a writer
 * can have deleted that claim from the cluster's store. Any other has claimed an older copy of the bucket.
 */
export async function followsLastClaim(
  { signal, store }: BucketContext,
  { name, path, claim: last }: BucketIdentity,
  claims: readonly Claim[],
): Promise<boolean> {
  const newest = claims.at(-1)
  if (newest === undefined || last === undefined) return false
  const content = await store(name).get(path + newest.name, 0, CLAIM_BYTES_MAX, signal)
  try {
    return includesPoint(JSON.parse(Buffer.from(content).toString()) as TermSpan[], [last.termFirstMs, last.index])
  } catch {
    return false
  }
}

/**
 * Rejects with BucketError unless this node's object store has the cluster's current claim or its successor. The check
 * needs no leader.
 */
export async function findClaim(context: BucketContext, bucket: BucketIdentity): Promise<void> {
  const claims = await listClaims(context, bucket)
  if (claims.some(({ name }) => name === bucket.claim?.name) || (await followsLastClaim(context, bucket, claims)))
    return
  throw new BucketError(otherStoreText(context, bucket))
}

/** Writes a claim for the last entry that this node has applied, and returns its name. Its content is the cluster's terms. */
export async function writeClaim({ machine, signal, store }: BucketContext, { name, path }: Folder): Promise<string> {
  const terms = machine.lastTerms(TERMS_KEPT_MAX)
  const claim = claimNameOf(terms.at(-1)!)
  await store(name).put(path + claim, [Buffer.from(JSON.stringify(terms))], signal)
  return claim
}

export function describeStore({ store }: BucketContext, name: string): string {
  return `the bucket '${name}' at ${store(name).endpoint?.() ?? "this node's endpoint"}`
}

export function otherStoreText(context: BucketContext, { name, path }: Folder): string {
  return (
    `${describeStore(context, name)} lacks the cluster's last claim in ${path}, so it may be another store, and this node ` +
    'changes nothing there. Correct the endpoint, or run meshmq bucket set if it is right'
  )
}
