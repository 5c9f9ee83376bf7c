/** The transactions of a pipeline, from planning until their replies. */
import type { Condition, Operation, RawCommand, RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { CommandResults, Result } from '../../../../wire/redis/results.ts'
import type { Reply } from '../../../redis-keyspace/base/replies.ts'
import type { Answer, Request } from '../command.ts'
import { clientReply } from '../resident/commands.ts'
import type { PlannedPublish } from './broadcasts.ts'
import type { FrameMessage } from './frames.ts'

const NONE: readonly never[] = []

export interface PlannedAnswer {
  readonly answer: Answer
  /** The number of requests that this answer replies to. It is above 1 if consecutive commands were merged. */
  readonly count: number
  readonly operations: readonly Operation[]
  /**
   * Whether the operations include a write. If so, a failure while building the reply must not become an error reply,
   * since the client would conclude that the write was not applied.
   */
  readonly writes: boolean
}

export interface Step {
  readonly operations: readonly Operation[]
  readonly conditions: readonly Condition[]
  readonly commands: readonly RawCommand[]
  readonly messages: readonly FrameMessage[]
  readonly answers: readonly PlannedAnswer[]
  readonly publishes: readonly PlannedPublish[]
  /**
   * The streams that this transaction reads without a Redis group. Once it is applied, the connection registers with
   * the cluster as a reader of them.
   */
  readonly streams: readonly string[]
  /** The number of requests. */
  readonly count: number
  /** Whether one of the commands may write to in-memory keys. */
  readonly hasRawWrites: boolean
  readonly shared?: Request['shared']
  transaction: RedisTransaction
  results: readonly Result[]
  commandResults: CommandResults | undefined
}

/** A step that its commands fill through the planner. */
export class PlannedStep implements Step {
  readonly operations: Operation[] = []
  readonly conditions: Condition[] = []
  readonly commands: RawCommand[] = []
  readonly messages: FrameMessage[] = []
  readonly answers: PlannedAnswer[] = []
  readonly publishes: PlannedPublish[] = []
  readonly streams: string[] = []
  /** Whether the commands of an EXEC that were planned so far include a script that may publish. */
  hasScript = false
  hasRawWrites = false
  transaction: RedisTransaction = { operations: this.operations, conditions: this.conditions }
  results: readonly Result[] = NONE
  commandResults: CommandResults | undefined

  get count(): number {
    return this.answers.reduce((sum, { count }) => sum + count, 0)
  }
}

/** A request that needs no planning: it runs on in-memory keys, and the state machine's reply is the client's. */
export class ResidentStep implements Step, PlannedAnswer {
  readonly operations = NONE
  readonly conditions = NONE
  readonly messages = NONE
  readonly publishes = NONE
  readonly streams = NONE
  readonly count = 1
  readonly writes = false
  readonly commands: readonly RawCommand[]
  readonly hasRawWrites: boolean
  readonly shared: Request['shared']
  transaction: RedisTransaction
  results: readonly Result[] = NONE
  commandResults: CommandResults | undefined

  constructor(
    commands: readonly RawCommand[],
    writes: boolean,
    contents: RedisTransaction['contents'],
    shared: Request['shared'],
  ) {
    this.commands = commands
    this.hasRawWrites = writes
    this.shared = shared
    this.transaction = { operations: NONE, commands, contents }
  }

  get answers(): readonly PlannedAnswer[] {
    return [this]
  }

  answer(): Reply {
    const { replies } = this.commandResults!
    return clientReply((this.shared?.isExec ? replies : replies[0]) as Reply)
  }
}
