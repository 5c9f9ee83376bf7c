/**
 * Tests whether this node can write, read and delete objects in a bucket, and keeps the result for the cluster's
 * current bucket.
 */
import { type BucketAddress, bucketUrlOf } from '../../wire/model/management/bucket.ts'
import { within } from '../base/clock.ts'
import type { BucketContext } from './context.ts'
import { asBucketError, BucketError, errorOf } from './store.ts'

const TEST_MS = 300_000
/** The interval between tests of bucket access while these tests, or other requests to the bucket, fail. */
const RETEST_MS = 2_000
/** A test of bucket access that takes longer than this is reported as a problem while it continues. */
const SLOW_TEST_MS = 15_000

/** Marks the problem of a test in which only the deletion has failed. Members exchange their problems as text. */
const CANNOT_DELETE = 'objects can be written and read, but not deleted'

/** Whether the problem is only that the node cannot delete, as with the credentials of a staging system. */
export function isOnlyDeleting(problem: string): boolean {
  return problem.includes(CANNOT_DELETE)
}

/**
 * Writes a test object, reads it, runs `meanwhile`, and deletes the object. Rejects with BucketError. A caller that
 * often repeats the test must reuse its `id`, or an object store that refuses deletions fills up with test objects.
 */
export async function testAccess(
  context: BucketContext,
  address: BucketAddress,
  id: string,
  meanwhile?: () => Promise<void>,
): Promise<void> {
  const [store, key] = [context.store(address.name), testKey(address, id)]
  await store.put(key, [Buffer.from(key)], context.signal)
  try {
    await readTestObject(context, address, id)
    await meanwhile?.()
  } catch (error) {
    await errorOf(store.delete(key, context.signal))
    throw error
  }
  const error = await errorOf(store.delete(key, context.signal))
  if (error !== undefined) throw new BucketError(`${CANNOT_DELETE} (${error.message})`)
}

export async function readTestObject(
  { store, signal }: BucketContext,
  address: BucketAddress,
  id: string,
): Promise<void> {
  const key = testKey(address, id)
  const read = await store(address.name).get(key, 0, key.length, signal)
  if (Buffer.from(read).toString() !== key) throw new BucketError(`${bucketUrlOf(address)} has changed a test object`)
}

/**
 * Runs two tests of the object store, and rejects if either fails. First, a missing object must be reported as missing,
 * or no node would ever replace a deleted object. Second, listing the bucket must work. Listing fails if the endpoint
 * wrongly includes the name of the bucket, although other requests succeed.
 */
export async function testListing(context: BucketContext, address: BucketAddress): Promise<void> {
  const error = await readTestObject(context, address, context.uniqueName()).catch(asBucketError)
  if (error && !error.isDamage)
    throw new BucketError(`a missing object is not reported as missing, which needs s3:ListBucket (${error.message})`)
  try {
    for await (const _ of context.store(address.name).list(testKey(address, ''), context.signal)) break
  } catch (failure) {
    const hint = "which needs s3:ListBucket and an endpoint without the bucket's name"
    throw new BucketError(`the bucket cannot be listed, ${hint} (${asBucketError(failure).message})`)
  }
}

function testKey({ prefix }: BucketAddress, id: string): string {
  return `${prefix}access-test.${id}`
}

export class AccessMonitor {
  /** Why the last test of bucket access has failed. Undefined if it has succeeded. */
  problem: string | undefined
  readonly #context: BucketContext
  readonly #onRestored: () => void
  /**
   * Identifies the test object. All access tests of this process reuse it, so an object store that refuses deletions
   * does not fill up with test objects.
   */
  readonly #id: string
  #testedMs = Number.NEGATIVE_INFINITY
  #isDoubted = false

  constructor(context: BucketContext, onRestored: () => void) {
    this.#context = context
    this.#onRestored = onRestored
    this.#id = context.uniqueName()
  }

  /** A node that only cannot delete still uploads. Otherwise a copy would borrow its original's objects forever. */
  get allowsUploads(): boolean {
    return this.problem === undefined || isOnlyDeleting(this.problem)
  }

  /** Makes the next test of bucket access due after `RETEST_MS`, instead of the usual interval. */
  doubt(): void {
    this.#isDoubted = true
  }

  async check(): Promise<void> {
    const { clock, machine } = this.#context
    if (clock.now() - this.#testedMs < (this.#isDoubted || this.problem !== undefined ? RETEST_MS : TEST_MS)) return
    this.#isDoubted = false
    const bucket = machine.bucket.current!
    const test = testAccess(this.#context, { name: bucket.name, prefix: bucket.path }, this.#id).then(
      () => null,
      asBucketError,
    )
    if ((await within(clock, SLOW_TEST_MS, test)) === undefined) this.#set(`${bucketUrlOf(bucket)} does not respond`)
    this.#set((await test)?.message)
    this.#testedMs = clock.now()
  }

  #set(problem: string | undefined): void {
    const { logger, signal } = this.#context
    const hadAccess = this.problem === undefined
    this.problem = problem
    if (signal.aborted || hadAccess === (problem === undefined)) return
    if (hadAccess) return logger.error('this node cannot use the bucket', { problem })
    logger.info('this node can use the bucket again')
    this.#onRestored()
  }
}
