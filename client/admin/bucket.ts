/** Sets, describes and checks the bucket to which streams offload their segments. */

import { nanoid } from 'nanoid'
import { MeshError } from '../../wire/errors.ts'
import {
  type BucketCheck,
  type BucketStatus,
  type BucketTask,
  bucketProblem,
  type ClaimedBucket,
  type MissingObjects,
} from '../../wire/model/management/bucket.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { flag } from '../base/option-values.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'

/** The maximum length of an object key in S3. */
const KEY_CHARS_MAX = 1_024
/**
 * The cluster rejects a claim if its folder has changed during the test of the bucket. That happens right after a
 * restore, and when several clients set the first bucket at once. The test is then repeated.
 */
const SET_ATTEMPTS_MAX = 3

/** The options of `admin.setBucket`. */
export interface SetBucketOptions extends CallOptions {
  /**
   * How long an object stays in the bucket after its segment was removed. A backup with the option `refer` is valid for
   * this long. A shorter value takes effect only after the old delay has passed. Default: the present value, or three
   * days.
   */
  readonly deleteAfterMs?: number | undefined
  /** Accepts a bucket that has none of the cluster's objects, as after the loss of the whole bucket. Default: false. */
  readonly acceptMissing?: boolean | undefined
  /** Called if the bucket was set, but lacks some of the cluster's objects, as a lagging replica of the bucket may. */
  readonly onMissing?: ((missing: MissingObjects) => void) | undefined
}

/** The options of `admin.checkBucket`. */
export interface CheckBucketOptions extends CallOptions {
  /** Deletes old objects that are in the cluster's folder of the bucket but unknown to the cluster. Default: false. */
  readonly deleteOrphans?: boolean | undefined
  /** Downloads and checks each whole object, instead of only its index of blocks and its last block. Default: false. */
  readonly full?: boolean | undefined
}

export class BucketCalls {
  readonly #session: Session
  readonly #timeoutMs: number

  constructor(session: Session, { publishTimeoutMs }: Settings) {
    this.#session = session
    this.#timeoutMs = publishTimeoutMs
  }

  async set(url: string, options: SetBucketOptions = {}): Promise<void> {
    const signal = rejectUnknown('setBucket', options, ['deleteAfterMs', 'acceptMissing', 'onMissing', 'signal'])
    const { deleteAfterMs, onMissing } = options
    rejectProblem(bucketProblem(url, deleteAfterMs))
    if (onMissing !== undefined && typeof onMissing !== 'function')
      throw new MeshError('Validation', 'onMissing must be a function')
    const acceptMissing = flag('acceptMissing', options.acceptMissing, false)
    for (let attempt = 1; ; attempt++) {
      const claimed = await this.#run({ kind: 'testAccess', url, claims: true, acceptMissing }, signal)
      const { missing, ...claim } = claimed as ClaimedBucket
      const command = { type: 'setBucket', url, ...defined({ deleteAfterMs }), ...claim } as const
      try {
        await this.#session.publisher.command(command, this.#timeoutMs, undefined, signal)
      } catch (error) {
        const isClaimOutdated = error instanceof MeshError && error.code === 'Precondition'
        if (isClaimOutdated && attempt < SET_ATTEMPTS_MAX) continue
        throw error
      }
      if (missing.count > 0) onMissing?.(missing)
      return
    }
  }

  async status(options: CallOptions | undefined): Promise<BucketStatus | undefined> {
    const signal = rejectUnknown('bucket', options)
    return (await this.#session.queries.ask('bucket', { consistent: true }, { signal })) ?? undefined
  }

  async check(options: CheckBucketOptions = {}): Promise<BucketCheck> {
    const signal = rejectUnknown('checkBucket', options, ['deleteOrphans', 'full', 'signal'])
    const [deleteOrphans, full] = [
      flag('deleteOrphans', options.deleteOrphans, false),
      flag('full', options.full, false),
    ]
    return (await this.#run({ kind: 'check', deleteOrphans, full }, signal)) as BucketCheck
  }

  async acceptLoss(key: string, options: CallOptions | undefined): Promise<void> {
    if (typeof key !== 'string' || key.length > KEY_CHARS_MAX)
      throw new MeshError('Validation', `the key of an object must be a string of up to ${KEY_CHARS_MAX} characters`)
    const signal = rejectUnknown('acceptObjectLoss', options)
    await this.#run({ kind: 'confirmLoss', key }, signal)
    await this.#session.publisher.command({ type: 'acceptObjectLoss', key }, this.#timeoutMs, undefined, signal)
  }

  async #run(task: BucketTask, signal: AbortSignal | undefined): Promise<unknown> {
    const name = nanoid()
    for (let consistent = true; ; consistent = false) {
      const { isDone, result } = await this.#session.queries.ask('bucketTask', { name, task, consistent }, { signal })
      if (isDone) return result
    }
  }
}
