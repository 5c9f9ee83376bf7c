/** Lists and writes the claims in a folder of a store, and compares them with the cluster's history (ADR 59). */
import { TERMS_KEPT_MAX } from '../../../wire/model/links/term-history.ts'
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

type Folder = Pick<BucketIdentity, 'name' | 'path'>

export interface FolderOptions extends BucketContext {
  /** Resolves when this node has applied all that was committed before the call. Rejects without a quorum. */
  readonly catchUp: () => Promise<unknown>
}

export interface ComparedClaims {
  /** The cluster's own claims, the oldest first. */
  readonly own: readonly Claim[]
  /** Whether another cluster has written a claim there. */
  readonly isShared: boolean
}

async function listClaims(context: BucketContext, { name, path }: Folder): Promise<Claim[]> {
  const objects = await listAll(context, name, path + CLAIM_PREFIX)
  return objects.flatMap(({ key }) => parseClaim(key.slice(path.length)) ?? []).sort((a, b) => a.index - b.index)
}

/** The node catches up after the listing. Otherwise a recent claim of its own cluster would look foreign. */
export async function compareClaims(options: FolderOptions, folder: Folder): Promise<ComparedClaims> {
  const { catchUp, machine } = options
  const claims = await listClaims(options, folder)
  await catchUp()
  const terms = machine.lastTerms(TERMS_KEPT_MAX)
  const own = claims.filter((claim) => isOwnClaim(claim, terms, machine.bucket.current?.claim))
  return { own, isShared: own.length < claims.length }
}

/** Whether one of the claims is `last`, or a later one. Earlier claims are deleted when there are later ones. */
export function reaches(claims: readonly Claim[], last: Claim | undefined): boolean {
  return last !== undefined && claims.some(({ index }) => index >= last.index)
}

/** Rejects with BucketError unless the node's store has this claim or a later one. It needs no leader. */
export async function findClaim(context: BucketContext, bucket: BucketIdentity): Promise<void> {
  if (!reaches(await listClaims(context, bucket), bucket.claim)) throw new BucketError(otherStoreText(context, bucket))
}

/** Writes a claim for the last entry that this node has applied, and returns its name. */
export async function writeClaim({ machine, signal, store }: BucketContext, { name, path }: Folder): Promise<string> {
  const claim = claimNameOf(machine.lastTerms(1)[0]!)
  await store(name).put(path + claim, [Buffer.from(claim)], signal)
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
