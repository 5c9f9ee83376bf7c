/** Sends the commands and queries about one stream. */

import type { ControlCommand } from '../../wire/frames/control.ts'
import type { QueryAnswer, QueryKind, QueryRequest } from '../../wire/frames/queries.ts'
import { checkStreamName } from '../../wire/model/name-checks.ts'
import type { StreamInfo } from '../../wire/model/stream.ts'
import type { Settings } from '../base/connect-options.ts'
import type { Result } from '../publish/pending-items.ts'
import type { Session } from '../session.ts'

const COUNT_MS_MAX = 60_000

/** Repeats a query about streams while the node still counts the keys of a compacted topic, for up to `COUNT_MS_MAX`. */
export async function untilCounted(
  { clock }: Session,
  { requestTimeoutMs }: Settings,
  ask: (countWaitMs: number) => Promise<StreamInfo[]>,
): Promise<StreamInfo[]> {
  for (const deadlineMs = clock.now() + COUNT_MS_MAX; ;) {
    const streams = await ask(Math.min(requestTimeoutMs / 2, COUNT_MS_MAX))
    if (streams.every(({ uncounted }) => uncounted !== 'pending') || clock.now() >= deadlineMs) return streams
  }
}

export class StreamCalls {
  readonly name: string
  readonly #session: Session
  readonly #settings: Settings
  readonly #checkName: (name: string) => void

  constructor(name: string, session: Session, settings: Settings, checkName = checkStreamName) {
    this.#checkName = checkName
    this.name = name
    this.#session = session
    this.#settings = settings
  }

  /** Nothing is awaited before the command is sent, so it stays in order with the client's publishes. */
  async command(command: ControlCommand, signal: AbortSignal | undefined): Promise<Result> {
    this.#checkName(this.name)
    return await this.#session.publisher.command(command, this.#settings.publishTimeoutMs, undefined, signal)
  }

  async info(query: QueryRequest<'stream'>, signal: AbortSignal | undefined): Promise<StreamInfo> {
    return await this.query('stream', { countWaitMs: 0, ...query }, signal)
  }

  /** Queries the stream's state, and waits for the node to count the keys if the stream is a compacted topic. */
  async countedInfo(query: QueryRequest<'stream'>, signal: AbortSignal | undefined): Promise<StreamInfo> {
    const ask = async (countWaitMs: number) => [await this.query('stream', { ...query, countWaitMs }, signal)]
    return (await untilCounted(this.#session, this.#settings, ask))[0]!
  }

  async query<Kind extends QueryKind>(
    what: Kind,
    query: QueryRequest<Kind>,
    signal: AbortSignal | undefined,
  ): Promise<QueryAnswer<Kind>> {
    this.#checkName(this.name)
    return await this.#session.queries.ask(what, { name: this.name, ...query }, { signal })
  }
}
