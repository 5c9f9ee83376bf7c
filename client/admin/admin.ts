/** Calls for operators: settings of queues, and queries about all queues and the cluster. */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { BackupPart, BackupPlace, HistoryRow, Query, UserInfo } from '../../wire/frames/session.ts'
import { checkPattern } from '../../wire/model/name-checks.ts'
import {
  type ChangeableSettings,
  type QueueSettingName,
  queueSettings,
  type SettingChanges,
} from '../../wire/model/queue-settings.ts'
import { type CallOptions, signalOf } from '../base/abort.ts'
import { refuseUnknown, type Settings } from '../base/options.ts'
import { partsOf, type Topic } from '../message/topic.ts'
import { type QueueStats, STATS_OPTIONS, type StatsOptions } from '../queue/queue.ts'
import { checkSetting } from '../queue/settings-diff.ts'
import { askNewer } from '../request/optional-query.ts'
import type { Session } from '../session.ts'
import { type Definitions, exportDefinitions, readDefinitions } from './definitions.ts'
import { type Exchange, type RouteOptions, readRoute, type TopicRoute } from './exchanges.ts'
import { importDefinitions } from './import-definitions.ts'
import {
  type ConnectionPage,
  type ConnectionPageOptions,
  type HistoryPoint,
  historyPoint,
  type QueuePage,
  type QueuePageOptions,
  readConnectionPageOptions,
  readQueuePageOptions,
} from './listings.ts'
import { listUsers, removeUser, setUser, type UserChanges } from './users.ts'

/** The machine versions that brought these calls. */
const OVERRIDE_VERSION = 4
const ROUTE_VERSION = 4
const BACKUP_VERSION = 4
/** How often a part of a backup is asked for. */
const BACKUP_TRIES_MAX = 5

/** Settings that an operator has set for all queues whose names match. */
export interface QueueOverride {
  /** The name of a queue, or a pattern of names. */
  readonly queues: string
  readonly settings: ChangeableSettings
}

/** Queries and settings for operators. */
export class Admin {
  readonly #session: Session
  readonly #settings: Settings

  constructor(session: Session, settings: Settings) {
    this.#session = session
    this.#settings = settings
  }

  async queues(options?: StatsOptions): Promise<QueueStats[]> {
    refuseUnknown('queues', options, STATS_OPTIONS)
    const consistent = options?.consistent ?? false
    return (await this.#session.requests.query('queues', { consistent }, { signal: options?.signal })) as QueueStats[]
  }

  /**
   * One page of the list of queues, with their rates and the age of their oldest messages. The node searches, sorts and
   * cuts the list, so this call also suits clusters with very many queues.
   */
  async queuePage(options?: QueuePageOptions): Promise<QueuePage> {
    return (await askNewer(
      this.#session.requests,
      'queuePage',
      readQueuePageOptions(options),
      options?.signal,
    )) as QueuePage
  }

  /** One page of the list of clients that are connected to any node of the cluster. */
  async connections(options?: ConnectionPageOptions): Promise<ConnectionPage> {
    return (await askNewer(
      this.#session.requests,
      'connections',
      readConnectionPageOptions(options),
      options?.signal,
    )) as ConnectionPage
  }

  /**
   * Figures of the last minutes, one for every five seconds, and fewer while nothing happens. The oldest come first. Each
   * node keeps its own, so a node that has just started has few.
   */
  async history(options?: CallOptions): Promise<HistoryPoint[]> {
    const rows = (await askNewer(this.#session.requests, 'history', {}, signalOf(options))) as readonly HistoryRow[]
    return rows.map(historyPoint)
  }

  /**
   * Sets settings of the queue of this name, or of all queues whose names match the pattern. They win over the settings
   * that programs declare, until `unsetQueues` takes them back. They also apply to queues that are made later.
   *
   * If several of them match a queue, the most specific one counts: a name before a pattern, then the pattern with more
   * fixed words, then the one that was set last. A setting of null is taken back.
   */
  async setQueues(queues: string, settings: SettingChanges, options?: CallOptions): Promise<void> {
    const names = changeableSettings()
    refuseUnknown('setQueues', settings, names, 'second')
    const given = Object.entries(settings ?? {}).filter(([, value]) => value !== undefined)
    if (given.length === 0) throw new MeshError('Validation', `setQueues needs a setting: ${names.join(', ')}`)
    for (const [name, value] of given) checkSetting(name, value)
    await this.#override(queues, Object.fromEntries(given), signalOf(options))
  }

  /** Takes back settings of `setQueues` that were set for the same name or pattern. Without names, all of them. */
  async unsetQueues(
    queues: string,
    settings?: readonly (keyof ChangeableSettings)[],
    options?: CallOptions,
  ): Promise<void> {
    const known: readonly string[] = changeableSettings()
    const unknown = settings?.find((name) => !known.includes(name))
    if (unknown !== undefined) {
      throw new MeshError('Validation', `unsetQueues knows no setting '${unknown}'; it knows ${known.join(', ')}`)
    }
    const given = settings === undefined ? null : Object.fromEntries(settings.map((name) => [name, null]))
    await this.#override(queues, given, signalOf(options))
  }

  /** What `setQueues` has set, in that order. */
  async queueOverrides(options?: CallOptions): Promise<QueueOverride[]> {
    const signal = signalOf(options)
    await this.#untilSupported(signal)
    return (await this.#session.requests.query('overrides', { consistent: true }, { signal })) as QueueOverride[]
  }

  /**
   * Says which queues would get a message on this topic, and which clients would answer a request, by which patterns. With
   * the option `exchange`: which queues would get a message with this routing key from the exchange.
   */
  async route(topic: string | Topic, options?: RouteOptions): Promise<TopicRoute> {
    const query = readRoute(partsOf(topic).name, options)
    const signal = options?.signal
    await this.#untilInForce(ROUTE_VERSION, "'route'", signal)
    return (await this.#session.requests.query('route', query, { signal })) as TopicRoute
  }

  /** All exchanges that the user may see, with the bindings that lead from them. RabbitMQ's clients make exchanges. */
  async exchanges(options?: CallOptions): Promise<Exchange[]> {
    return (await askNewer(this.#session.requests, 'exchanges', { consistent: true }, signalOf(options))) as Exchange[]
  }

  /**
   * Gives a backup of the whole cluster, which works on meanwhile: queues with their messages and settings, as they are
   * when the call begins. The parts make up one file for `meshmq restore`. Ask for them without long pauses: a node keeps an
   * unfinished backup for a minute.
   */
  async *backup(options?: CallOptions): AsyncGenerator<Uint8Array, void> {
    const signal = signalOf(options)
    await this.#untilInForce(BACKUP_VERSION, "'backup'", signal)
    let place: BackupPlace | undefined
    do {
      const query = { consistent: place === undefined, ...(place && { place }) }
      const part = await this.#backupPart(query, signal)
      if (part.bytes.length > 0) yield part.bytes
      place = part.next
    } while (place !== undefined)
  }

  /** Everybody who can log in by name, without secrets. Needs the right `admin`, as the next two calls do. */
  users(options?: CallOptions): Promise<UserInfo[]> {
    return listUsers(this.#session, this.#settings, options)
  }

  /**
   * Makes the user, or changes what is named. The change takes effect at once, for open connections too. A user may give
   * itself a new `password` without the right `admin`.
   */
  setUser(user: string, changes: UserChanges, options?: CallOptions): Promise<void> {
    return setUser(this.#session, this.#settings, user, changes, options)
  }

  /** Removes the user, and ends the user's connections. */
  removeUser(user: string, options?: CallOptions): Promise<void> {
    return removeUser(this.#session, this.#settings, user, options)
  }

  /**
   * What is set up in the cluster: shared queues with their settings and bindings, settings by operators, and users with the
   * hashes of their passwords. It can be written as JSON, and `importDefinitions` takes it.
   */
  async exportDefinitions(options?: CallOptions): Promise<Definitions> {
    const signal = signalOf(options)
    await this.#untilInForce(BACKUP_VERSION, 'definitions', signal)
    return await exportDefinitions(this.#session, signal)
  }

  /**
   * Sets up what the definitions say, and leaves all that they do not name. If they make no sense, or the cluster would
   * refuse a part of them, the call rejects before anything is changed. After an error with the outcome `unknown`, such
   * as a lost connection, call it again.
   */
  async importDefinitions(definitions: Definitions, options?: CallOptions): Promise<void> {
    const signal = signalOf(options)
    const checked = readDefinitions(definitions)
    await this.#untilInForce(BACKUP_VERSION, 'definitions', signal)
    await importDefinitions(checked, this.#session, this.#settings, signal)
  }

  /** The cluster as this client's node sees it. */
  cluster(): Promise<Readonly<Record<string, unknown>>>
  cluster(options: CallOptions): Promise<Readonly<Record<string, unknown>>>
  async cluster(options?: CallOptions): Promise<Readonly<Record<string, unknown>>> {
    const status = await this.#session.requests.query('cluster', {}, { signal: signalOf(options) })
    return status as Readonly<Record<string, unknown>>
  }

  /** A slow disk may keep an answer for too long. The same question has the same answer, so it is asked again. */
  async #backupPart(query: Omit<Query, 'id' | 'what'>, signal: AbortSignal | undefined): Promise<BackupPart> {
    for (let tries = 1; ; tries++) {
      try {
        return (await this.#session.requests.query('backup', query, { signal })) as BackupPart
      } catch (error) {
        if (!(error instanceof MeshError) || error.code !== 'Timeout' || tries === BACKUP_TRIES_MAX) throw error
      }
    }
  }

  async #override(
    queues: string,
    settings: Extract<ControlCommand, { type: 'overrideSettings' }>['settings'],
    signal: AbortSignal | undefined,
  ) {
    checkPattern(queues)
    const versions = Object.keys(settings ?? {}).map((name) => queueSettings[name as QueueSettingName].machineVersion)
    const leftMs = await this.#untilInForce(Math.max(OVERRIDE_VERSION, ...versions), 'settings by operators', signal)
    const command = { type: 'overrideSettings', queues, settings } as const
    await this.#session.publisher.command(command, leftMs, undefined, signal)
  }

  #untilSupported(signal: AbortSignal | undefined): Promise<number> {
    return this.#untilInForce(OVERRIDE_VERSION, 'settings by operators', signal)
  }

  #untilInForce(version: number, feature: string, signal: AbortSignal | undefined): Promise<number> {
    return this.#session.machineVersion.until(version, feature, this.#settings.publishTimeoutMs, signal)
  }
}

function changeableSettings(): (keyof ChangeableSettings)[] {
  const names = Object.keys(queueSettings) as QueueSettingName[]
  return names.filter((name) => !queueSettings[name].isFixed) as (keyof ChangeableSettings)[]
}
