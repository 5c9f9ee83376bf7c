/** Asks all members about their access to a bucket, and answers when another member asks. */
import { MeshError } from '../../wire/errors.ts'
import { type BucketMember, bucketProblem, bucketUrlOf, parseBucketUrl } from '../../wire/model/management/bucket.ts'
import type { BucketAnswer, BucketQuery } from '../peers/fetch-codec.ts'
import type { PageStoreOptions } from '../streams/page-store.ts'
import { isOnlyDeleting, readTestObject, testAccess, testListing } from './access.ts'
import type { BucketContext } from './context.ts'
import { asBucketError, BucketError, errorOf } from './store.ts'
import { Tasks } from './tasks.ts'

/** How many times a query is sent to a member that does not answer. */
const TRIES_MAX = { status: 2, test: 10 }
/** The timeout of one member's bucket access test. The member that collects the results gets twice as long. */
const TEST_MS = 15_000
/** How long a failed test of the members' agreement is not repeated if it has left its test object in the bucket. */
const RETEST_MS = 300_000

export interface BucketMembersOptions
  extends BucketContext,
    Pick<PageStoreOptions, 'others' | 'isConnected' | 'request'> {
  readonly own: string
  readonly report: () => Omit<BucketMember, 'node'>
}

export class BucketMembers {
  readonly #options: BucketMembersOptions
  readonly #tests: Tasks
  /** The ids of this node's earlier test objects. Tests for other members reuse them, in case deletions fail. */
  readonly #freeIds: string[] = []
  #disagreement: { readonly error: BucketError; readonly untilMs: number } | undefined

  constructor(options: BucketMembersOptions) {
    this.#options = options
    this.#tests = new Tasks(options.clock)
  }

  async reports(): Promise<BucketMember[]> {
    const { own, report } = this.#options
    const all = [{ node: own, ...report() }, ...(await this.#askOthers({ what: 'bucket', url: '', testId: '' }))]
    return all.sort((a, b) => (a.node < b.node ? -1 : 1))
  }

  /**
   * Rejects unless every member can write, read and delete an object at `url`. The other members also read this node's
   * test object, which proves that all endpoints lead to the same object store. With `allowsAbsent`, a minority of the
   * members may be down.
   */
  async test(url: string, allowsAbsent: boolean): Promise<void> {
    const problems = await this.#testAll(url)
    const { isConnected, others } = this.#options
    const absent = others().filter((id) => !isConnected(id))
    if (allowsAbsent && 2 * absent.length <= others().length) for (const id of absent) problems.delete(id)
    if (problems.size > 0) throw new MeshError('Precondition', [...problems.values()].join('; '))
  }

  /**
   * Rejects with BucketError unless a majority of the members reach the same object store as this node. A node with a
   * wrong endpoint finds every object missing. If that node uploaded replacements, the leader would delete the intact
   * originals. The members need not be able to delete.
   */
  async confirmAgreement(): Promise<void> {
    const { clock, machine, others, own } = this.#options
    if (this.#disagreement !== undefined && clock.now() < this.#disagreement.untilMs) throw this.#disagreement.error
    const members = others().length + 1
    const problems = await this.#testAll(bucketUrlOf(machine.bucket.current!))
    const hasLeftObject = isOnlyDeleting(problems.get(own) ?? '')
    for (const [id, problem] of problems) if (isOnlyDeleting(problem)) problems.delete(id)
    if (!problems.has(own) && problems.size < members / 2) return
    const what = 'this node replaces no object and claims no folder until a majority of the members reach its store'
    const error = new BucketError(`${what}: ${[...problems.values()].join('; ')}`)
    if (hasLeftObject) this.#disagreement = { error, untilMs: clock.now() + RETEST_MS }
    throw error
  }

  async #testAll(url: string): Promise<Map<string, string>> {
    const { own, uniqueName } = this.#options
    const [address, testId] = [parseBucketUrl(url), uniqueName()]
    if (address === undefined) throw new MeshError('Validation', bucketProblem(url)!)
    let others: BucketMember[] = []
    const problem = await this.#problemOf(url, 2 * TEST_MS, (context) =>
      testAccess(context, address, testId, async () => {
        await testListing(context, address)
        others = await this.#askOthers({ what: 'bucket', url, testId })
      }),
    )
    const failed = [{ node: own, problem }, ...others].filter((each) => each.problem !== undefined)
    return new Map(failed.map((each) => [each.node, `${each.node} cannot use ${url}: ${each.problem}`]))
  }

  async answer({ url, testId }: BucketQuery): Promise<BucketAnswer> {
    const address = parseBucketUrl(url)
    if (address === undefined) return { what: 'bucket', isDone: true, report: this.#options.report() }
    const test = async (context: BucketContext) => {
      const ownId = this.#freeIds.pop() ?? context.uniqueName()
      await testAccess(context, address, ownId, async () => {
        await testListing(context, address)
        await readTestObject(context, address, testId).catch((error: unknown) => {
          throw asBucketError(error).isDamage
            ? new BucketError('its endpoint leads to another store than that of the member that asks')
            : error
        })
      }).finally(() => this.#freeIds.push(ownId))
    }
    const { isDone, result } = await this.#tests
      .poll(testId, () => this.#problemOf(url, TEST_MS, test))
      .catch(({ message }: Error) => ({ isDone: true, result: message }))
    return { what: 'bucket', isDone, report: typeof result === 'string' ? { problem: result } : {} }
  }

  async #problemOf(
    url: string,
    limitMs: number,
    test: (context: BucketContext) => Promise<void>,
  ): Promise<string | undefined> {
    const timeout = new AbortController()
    const cancel = this.#options.clock.setTimer(limitMs, () => timeout.abort())
    const signal = AbortSignal.any([this.#options.signal, timeout.signal])
    const error = await errorOf(test({ ...this.#options, signal })).finally(cancel)
    return error && timeout.signal.aborted
      ? `${url} has not responded within ${limitMs} ms (${error.message})`
      : error?.message
  }

  #askOthers(query: BucketQuery): Promise<BucketMember[]> {
    const { isConnected, others, request, signal } = this.#options
    const ask = async (node: string): Promise<BucketMember> => {
      for (;;) {
        const answer = isConnected(node)
          ? await request(node, query, signal, TRIES_MAX[query.url ? 'test' : 'status'])
          : undefined
        if (answer?.what !== 'bucket') return { node, problem: 'the member does not answer' }
        if (answer.isDone) return { node, ...answer.report }
      }
    }
    return Promise.all(others().map(ask))
  }
}
