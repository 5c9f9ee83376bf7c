/**
 * Publishes and control commands that wait for their outcome. Each has a promise, which is settled once: by the
 * outcome, the deadline, an abort or the closing of the client.
 */

import type { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { OutcomeNotice } from '../../wire/frames/session.ts'
import type { MessageAttributes } from '../../wire/message/attributes.ts'
import { rejectWithCaller } from '../base/caller-stack.ts'
import type { SessionIdentity } from '../connection/session-identity.ts'
import type { Outgoing } from './sequencer.ts'

/** The confirmation of a publish: a majority of the nodes has the message on disk. */
export interface PubAck {
  /** The same as `message.id` wherever the message is delivered. It is unique across clusters. Treat it as opaque. */
  readonly id: string
  /** True if the message was deduplicated by its `dedupId`, and not stored. `id` is then that of the first message. */
  readonly duplicate?: true
  /** With `debounce`: the id of the job that this one has replaced, if any. */
  readonly replaced?: string
}

/**
 * The confirmation of `stream.append`. A duplicate is not stored again, and gets the id, partition and offset of the
 * original message.
 */
export type AppendAck =
  | { readonly id: string; readonly partition: number; readonly offset: number; readonly duplicate?: undefined }
  | {
      readonly id: string
      readonly partition?: number | undefined
      readonly offset?: number | undefined
      readonly duplicate: true
    }

/**
 * The confirmation of a message with a `dedupId`, extended by the message's log index and position. The cluster sends
 * these only after the command `reportPositions`.
 */
export type PositionAck = PubAck & { readonly index: number; readonly position: number }

export type Result = NonNullable<OutcomeNotice['result']>

/** A callback for a command's result. `isLate` is true if the call has already timed out or was aborted. */
export type OnResult = (result: Result, isLate: boolean) => void

export interface Packed {
  /** A topic, or an encoded name of another target, such as a queue or an exchange (wire/model/destination.ts). */
  readonly destination: string
  readonly bytes: Uint8Array
  readonly attributes: MessageAttributes | undefined
}

export class PublishItem implements Outgoing {
  readonly command = undefined
  readonly topic: string
  message: Uint8Array | undefined
  readonly attributes: MessageAttributes | undefined
  readonly bufferUsage: number
  readonly deadlineMs: number
  readonly promise: Promise<PubAck>
  isOver = false
  ordinal = 0
  /** Stops listening to the caller's signal. */
  unwatch: (() => void) | undefined
  readonly #identity: SessionIdentity
  #resolve!: (ack: PubAck | Promise<never>) => void

  constructor(
    identity: SessionIdentity,
    { destination, bytes, attributes }: Packed,
    bufferUsage: number,
    deadlineMs: number,
  ) {
    this.#identity = identity
    this.topic = destination
    this.message = bytes
    this.attributes = attributes
    this.bufferUsage = bufferUsage
    this.deadlineMs = deadlineMs
    this.promise = new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  complete(sequence: number, error: MeshError | undefined, result?: Result): void {
    if (this.isOver) return
    if (error !== undefined) return this.fail(error)
    this.isOver = true
    this.unwatch?.()
    this.#resolve(ackOf(this.#identity, sequence, result))
  }

  fail(error: MeshError): void {
    if (this.isOver) return
    this.isOver = true
    this.unwatch?.()
    rejectWithCaller(this.#resolve, error)
  }
}

/**
 * Builds the confirmation of a publish from the cluster's `result`. For an append the result has the offset. For a
 * duplicate it identifies the first message with the same `dedupId`.
 */
export function ackOf(identity: SessionIdentity, sequence: number, result: Result | undefined): PubAck {
  if (result === undefined) return { id: identity.messageId(sequence) }
  const { partition, offset, index, position } = result
  if (offset !== undefined) return { id: identity.messageId(sequence), partition, offset } as PubAck
  const location = index !== undefined && { index, position }
  if (result.replacedSession !== undefined) {
    const replaced = identity.messageId(result.replacedSequence as number, result.replacedSession as number)
    return { id: identity.messageId(sequence), replaced, ...location }
  }
  if (result.session === undefined) return { id: identity.messageId(sequence), ...location }
  const appended = result.firstOffset !== undefined && { partition: result.firstPartition, offset: result.firstOffset }
  return {
    id: identity.messageId(result.sequence as number, result.session as number),
    duplicate: true,
    ...location,
    ...appended,
  }
}

/** The common part of commands, transactions and batches. Each of them is sent in a frame of its own. */
export abstract class PendingCall<Value> {
  readonly command: ControlCommand | undefined
  readonly topic = ''
  message: Uint8Array | undefined
  readonly attributes = undefined
  readonly bufferUsage: number
  readonly deadlineMs: number
  readonly promise: Promise<Value>
  isOver = false
  ordinal = 0
  /** Stops listening to the caller's signal. */
  unwatch: (() => void) | undefined
  #resolve!: (value: Value) => void
  #reject!: (error: unknown) => void

  constructor(bufferUsage: number, deadlineMs: number, command?: ControlCommand) {
    this.command = command
    this.bufferUsage = bufferUsage
    this.deadlineMs = deadlineMs
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  fail(error: unknown): void {
    if (this.#end()) this.#reject(error)
  }

  protected succeed(value: Value): void {
    if (this.#end()) this.#resolve(value)
  }

  #end(): boolean {
    if (this.isOver) return false
    this.isOver = true
    this.unwatch?.()
    return true
  }
}

export class CommandItem extends PendingCall<Result> implements Outgoing {
  #isComplete = false
  readonly #onResult: OnResult | undefined

  constructor(command: ControlCommand, bufferUsage: number, deadlineMs: number, onResult?: OnResult) {
    super(bufferUsage, deadlineMs, command)
    this.#onResult = onResult
  }

  complete(_sequence: number, error: MeshError | undefined, result: Result = {}): void {
    if (this.#isComplete) return
    this.#isComplete = true
    if (error !== undefined) return this.fail(error)
    try {
      this.#onResult?.(result, this.isOver)
    } catch (thrown) {
      return this.fail(thrown)
    }
    this.succeed(result)
  }
}
