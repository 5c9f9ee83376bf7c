/** Lists and writes a bucket folder's ownership markers (claims), and tells which are this cluster's (ADR 53). */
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

/** The size limit of an ownership marker (claim). It is large enough for `TERMS_KEPT_MAX` Raft terms. */
const CLAIM_BYTES_MAX = 256 * 1024

type Folder = Pick<BucketIdentity, 'name' | 'path'>

export interface FolderOptions extends BucketContext {
  /** Resolves when this node has applied all that was committed before the call. Rejects without a quorum. */
  readonly catchUp: () => Promise<unknown>
}

export interface ComparedClaims {
  /** The ownership markers that this cluster has written, oldest first. */
  readonly own: readonly Claim[]
  /** The ownership markers that other clusters have written, oldest first. */
  readonly foreign: readonly Claim[]
  readonly isShared: boolean
}

async function listClaims(context: BucketContext, { name, path }: Folder): Promise<Claim[]> {
  const objects = await listAll(context, name, path + CLAIM_PREFIX)
  return objects.flatMap(({ key }) => parseClaim(key.slice(path.length)) ?? []).sort((a, b) => a.index - b.index)
}

/**
 * Lists a folder's ownership markers, and separates this cluster's from the others. Catches up with the log after the
 * listing, so that it recognizes a marker that this cluster has just written.
 */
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

/** A newer ownership marker counts too, because the cluster that wrote it may have deleted `last`. */
export function reaches(claims: readonly Claim[], last: Claim | undefined): boolean {
  return last !== undefined && claims.some(({ index }) => index >= last.index)
}

/**
 * Whether the newest marker in `claims` is a successor of this cluster's last ownership marker. A marker is a successor
 * if the Raft history stored in it includes that last marker. Only the writer of a successor can have deleted the last
 * marker. A bucket with neither the last marker nor a successor is an outdated copy.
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
 * Rejects with BucketError unless the object store has the cluster's current ownership marker (claim), or a later
 * marker that has replaced it. The check needs no leader.
 */
export async function findClaim(context: BucketContext, bucket: BucketIdentity): Promise<void> {
  const claims = await listClaims(context, bucket)
  if (claims.some(({ name }) => name === bucket.claim?.name) || (await followsLastClaim(context, bucket, claims)))
    return
  throw new BucketError(otherStoreText(context, bucket))
}

/** Writes an ownership marker with the cluster's recent Raft terms up to the last applied entry. Returns its name. */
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
