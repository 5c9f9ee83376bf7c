/** The handle of a stream. The handle itself has no state. */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import { checkPattern, checkStreamName } from '../../wire/model/name-checks.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { flag } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import type { Body } from '../message/message.ts'
import type { StandardSchema } from '../message/schema.ts'
import { type EventTopic, type Exactly, nameOf, partsOf } from '../message/topic.ts'
import type { AppendAck } from '../publish/pending-items.ts'
import type { AppendOptions } from '../publish/publish-options.ts'
import { STATS_OPTIONS, type StatsOptions } from '../queue/queue.ts'
import type { Session } from '../session.ts'
import { declarationOf, limitsOf, type StreamOptions } from './declaration.ts'
import { Group } from './group.ts'
import { type ReadOptions, readSettingsOf } from './read-options.ts'
import { Reader, type StreamReader } from './reader.ts'
import { type Retention, type StreamStats, streamStatsOf } from './stats.ts'
import { StreamCalls } from './stream-calls.ts'

/**
 * The handle of a stream, returned by `client.stream(name)`. A stream keeps its messages in order for as long as its
 * retention says, whether or not they have been read. Streams and queues share one namespace, the permission `queues`
 * and the quota for queues.
 *
 * Every call rejects with `Validation` for an invalid name or option, and with `Forbidden` if the user lacks the
 * permission. All but `declare` and `delete` reject with `NotFound` if the stream does not exist.
 */
export class Stream<T = Body, Given = T> {
  /** The name of the stream. */
  readonly name: string
  /** Validates each body when it is written and when it is read. */
  readonly schema: StandardSchema<T, Given> | undefined
  readonly #session: Session
  readonly #settings: Settings
  readonly #calls: StreamCalls

  constructor(name: string, session: Session, settings: Settings, schema?: StandardSchema<T, Given>) {
    this.name = name
    this.schema = schema
    this.#session = session
    this.#settings = settings
    this.#calls = new StreamCalls(name, session, settings)
  }

  /**
   * Creates the stream, or extends an existing one. Each retention limit and the number of partitions become the higher
   * of the present and the given value, and existing bindings stay. There is one exception: if a client of another
   * protocol created the stream and a retention limit is still that protocol's default, the given limit replaces it,
   * even if it is lower.
   *
   * Rejects with `Precondition` if a queue has this name, or if the call would add partitions to a single-partition
   * stream that Redis groups, Redis clients or AMQP consumers use, because they depend on it having one partition.
   */
  async declare(settings: StreamOptions<Given>, options?: CallOptions): Promise<void> {
    await this.#command('declare', declarationOf(this.name, settings), options)
  }

  /** Replaces the retention. Messages that the new one does not keep are removed at once. */
  async setRetention(retention: Exclude<Retention, 'latest'>, options?: CallOptions): Promise<void> {
    await this.#command(
      'setRetention',
      { type: 'setRetention', stream: this.name, retention: limitsOf(retention) },
      options,
    )
  }

  /** Makes the stream get the messages on all topics that match the pattern. Needs the permission `subscribe` for it. */
  async bind(pattern: string | EventTopic<Body, Given>, options?: CallOptions): Promise<void> {
    checkPattern(nameOf(pattern))
    await this.#command('bind', { type: 'bindStream', stream: this.name, pattern: nameOf(pattern) }, options)
  }

  /** Removes a binding, if it exists. Stored messages stay. */
  async unbind(pattern: string | EventTopic, options?: CallOptions): Promise<void> {
    checkPattern(nameOf(pattern))
    await this.#command('unbind', { type: 'unbindStream', stream: this.name, pattern: nameOf(pattern) }, options)
  }

  /** Deletes the stream with all its messages and groups, if it exists. Needs the permission `manage`. */
  async delete(options?: CallOptions): Promise<void> {
    await this.#command('delete', { type: 'deleteStream', stream: this.name }, options)
  }

  /**
   * Publishes a message on the topic, and resolves with its offset in this stream. The stream gets the message even if
   * it is not bound to the topic. The queues and other streams that are bound to the topic get the message too,
   * atomically. Needs the permission `publish` for the topic.
   */
  append<Event extends Given = Given>(
    topic: string | EventTopic<Body, Event>,
    body: Exactly<Event>,
    options?: AppendOptions,
  ): Promise<AppendAck> {
    return this.#session.publisher.append(this, partsOf(topic), body, options)
  }

  /** Returns a reader. Any number of readers can read the same messages. Throws `Validation` for an invalid option. */
  read(options?: ReadOptions): StreamReader<T> {
    checkStreamName(this.name)
    return new Reader(this.name, this.#session, this.#settings, { ...readSettingsOf(options), schema: this.schema })
  }

  /** Returns the settings of the stream, and the offsets and sizes of its partitions. */
  async stats(options: StatsOptions = {}): Promise<StreamStats> {
    rejectUnknown('stats', options, STATS_OPTIONS)
    const consistent = flag('consistent', options.consistent, false)
    return streamStatsOf(await this.#calls.countedInfo({ consistent }, options.signal))
  }

  /** Returns the handle of a group, whose consumers share this stream's messages. This call sends nothing. */
  group(name: string): Group<T, Given> {
    if (typeof name !== 'string' || name === '') throw new MeshError('Validation', 'a group needs a name')
    return new Group(this.name, name, this.#session, this.#settings, this.schema)
  }

  async #command(call: string, command: ControlCommand, options: CallOptions | undefined): Promise<void> {
    await this.#calls.command(command, rejectUnknown(call, options))
  }
}
