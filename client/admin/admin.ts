/**
 * `client.admin`: the documented methods for operators. A method is a single query, or calls the file of its topic in
 * this folder.
 */

import type { ConnectionPage, QueueOverride, QueuePage, TopicRoute, UserInfo } from '../../wire/frames/queries.ts'
import { featureVersions } from '../../wire/machine-version.ts'
import type { LimitName, LimitUsage } from '../../wire/model/cluster-limits.ts'
import type { ConsumerGroupStats } from '../../wire/model/consumer-group.ts'
import { LINKS_STORE, type LinkStats } from '../../wire/model/links/link.ts'
import type { BucketCheck, BucketStatus } from '../../wire/model/management/bucket.ts'
import type { BullmqQueuePage } from '../../wire/model/management/bullmq.ts'
import type { ClusterStatus } from '../../wire/model/management/cluster-status.ts'
import type { GroupDetails, GroupPage } from '../../wire/model/management/groups.ts'
import { type RedisUsage, residentPrefixesProblem } from '../../wire/model/management/keyspace.ts'
import type { NodeResources } from '../../wire/model/management/member.ts'
import type { Problems } from '../../wire/model/management/problems.ts'
import type { RedisKeyContent, RedisKeyPage } from '../../wire/model/management/redis-keys.ts'
import type { ServicePage } from '../../wire/model/management/services.ts'
import { checkQueueName, checkStreamName, rejectProblem } from '../../wire/model/name-checks.ts'
import type { AccessKey } from '../../wire/model/permissions/credentials.ts'
import type { ListedPolicy, Policy, PolicyName } from '../../wire/model/policies/policy.ts'
import type { ChangeableSettings } from '../../wire/model/queue-settings.ts'
import type { QueueStats } from '../../wire/model/queue-stats.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { endable } from '../base/endable-iterator.ts'
import { flag, wholeNumber } from '../base/option-values.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import { readAllPages } from '../connection/all-pages.ts'
import { partsOf, type Topic } from '../message/topic.ts'
import { STATS_OPTIONS, type StatsOptions } from '../queue/queue.ts'
import type { GivenSettings } from '../queue/setting-checks.ts'
import type { Session } from '../session.ts'
import type { SeekOptions, SeekResult } from '../stream/group.ts'
import type { ReadFrom } from '../stream/read-options.ts'
import { type StreamStats, streamStatsOf } from '../stream/stats.ts'
import { Store } from '../stream/store.ts'
import { untilCounted } from '../stream/stream-calls.ts'
import { type BackupOptions, readBackup, recordBackup } from './backup.ts'
import { BucketCalls, type CheckBucketOptions, type SetBucketOptions } from './bucket.ts'
import { runDiff, runExport, runImport } from './definitions/calls.ts'
import type {
  Definitions,
  DefinitionsDiff,
  DiffOptions,
  ExportOptions,
  ImportOptions,
} from './definitions/definitions.ts'
import { type Exchange, type RouteOptions, readRoute } from './exchanges.ts'
import { type GroupName, type GroupPageOptions, Groups } from './groups.ts'
import { listLimits, setLimit } from './limits.ts'
import { afterSkip, LinkRecords } from './links.ts'
import {
  type ConnectionPageOptions,
  type HistoryOptions,
  type HistoryPoint,
  historyPoint,
  type QueuePageOptions,
  readConnectionPageOptions,
  readPageOptions,
  readQueuePageOptions,
  type ServicePageOptions,
  serviceOrders,
} from './listings.ts'
import { listPolicies, removePolicy, setPolicy } from './policies.ts'
import { listProblems, type ProblemsOptions } from './problems.ts'
import { changeProtection, listProtectedPatterns } from './protection.ts'
import { listQueueOverrides, setQueues, unsetQueues } from './queue-overrides.ts'
import {
  type BullmqQueuesOptions,
  listBullmqQueues,
  listRedisKeys,
  type RedisKeyOptions,
  type RedisKeysOptions,
  readRedisKey,
} from './redis.ts'
import { generateAccessKey, listUsers, removeUser, setUser, type UserChanges } from './users.ts'
import {
  type AddVirtualHostOptions,
  type RemoveVirtualHostOptions,
  type VirtualHost,
  VirtualHosts,
} from './virtual-hosts.ts'

/** Options of `admin.consumerGroups`. */
export interface ConsumerGroupsOptions extends StatsOptions {
  /** Only the groups that have offsets in the stream of this name. Default: all. */
  readonly stream?: string | undefined
}

/**
 * Queries and settings for operators, available as `client.admin`.
 *
 * Every call rejects with `Validation` for an invalid argument, and with `Forbidden` if the user lacks the permission.
 * Changes wait for the client's `publishTimeoutMs`, and queries for its `requestTimeoutMs`. A call rejects with
 * `Unsupported` if the node or the cluster still runs a release without it.
 */
export class Admin {
  readonly #session: Session
  readonly #settings: Settings

  constructor(session: Session, settings: Settings) {
    this.#session = session
    this.#settings = settings
  }

  /** Lists the stats of all queues that the user may see. To filter or sort very many queues, use `queuePage`. */
  async queues(options?: StatsOptions): Promise<QueueStats[]> {
    const signal = rejectUnknown('queues', options, STATS_OPTIONS)
    const consistent = flag('consistent', options?.consistent, false)
    return await readAllPages((after) => this.#session.queries.ask('queues', { after, consistent }, { signal }))
  }

  /**
   * Returns one page of the list of queues, with their `rates` in messages per second and the age of their oldest
   * messages (`oldestAgeMs`). The node filters, sorts and paginates the list, so this call also suits clusters with
   * very many queues.
   */
  async queuePage(options?: QueuePageOptions): Promise<QueuePage> {
    return await this.#session.queries.ask('queuePage', readQueuePageOptions(options), { signal: options?.signal })
  }

  /** Returns one page of the list of clients that are connected to any node of the cluster. */
  async connections(options?: ConnectionPageOptions): Promise<ConnectionPage> {
    const [query, signal] = [readConnectionPageOptions(options), options?.signal]
    const { machineVersion, queries } = this.#session
    if (query.throttled) {
      const timeoutMs = this.#settings.publishTimeoutMs
      await machineVersion.until(featureVersions.throttledFilter, 'the option throttled', timeoutMs, signal)
    }
    return await queries.ask('connections', query, { signal })
  }

  /**
   * Returns one page of the patterns that have responders, with their instances, and with the rates, latencies and errors
   * of their requests in about the last minute. Requires the permission `observe`.
   */
  async services(options: ServicePageOptions = {}): Promise<ServicePage> {
    const query = readPageOptions('services', options, serviceOrders)
    return await this.#session.queries.ask('services', query, { signal: options.signal })
  }

  /**
   * Closes a connection on any node and of any protocol. `session` comes from a row of `admin.connections`. The client
   * may connect again: the SDK does so at once, and keeps its messages in flight. Rejects with `NotFound` if there is
   * no such connection, and with `Precondition` for the caller's own. Requires the permission `manage`.
   */
  async closeConnection(session: number, options?: CallOptions): Promise<void> {
    const name = String(wholeNumber('session', session, 0, Number.MAX_SAFE_INTEGER))
    await this.#session.queries.ask(
      'closeConnection',
      { name, consistent: true },
      { signal: rejectUnknown('closeConnection', options) },
    )
  }

  /** Lists the free disk space, the memory and the alerts of each member. Requires the permission `observe`. */
  async nodes(options?: CallOptions): Promise<NodeResources[]> {
    return await this.#session.queries.ask('nodes', {}, { signal: rejectUnknown('nodes', options) })
  }

  /**
   * Returns the rates and queue depths of the whole cluster, or of one `queue`, over the last 15 minutes, the oldest
   * first. There is one point for every five seconds, and fewer while the cluster is idle. Each node records its own
   * history, so a node that has just started has few points.
   */
  async history(options?: HistoryOptions): Promise<HistoryPoint[]> {
    const signal = rejectUnknown('history', options, ['queue', 'signal'])
    const name = options?.queue
    if (name !== undefined) checkQueueName(name)
    const rows = await this.#session.queries.ask('history', defined({ name }), { signal })
    return rows.map(historyPoint)
  }

  /**
   * Overrides settings of the queue of this name, or of all queues whose names match the pattern, including queues that
   * are created later. Overrides take precedence over declared settings until `unsetQueues` removes them. A value of
   * null unsets one override.
   *
   * If several overrides match a queue, the most specific one applies: a name before a pattern, then the pattern with
   * more fixed words, then the one that was set last.
   */
  setQueues(queues: string, settings: GivenSettings, options?: CallOptions): Promise<void> {
    return setQueues(this.#session, this.#settings, queues, settings, options)
  }

  /**
   * Removes the named overrides that `setQueues` set for the same name or pattern. Without `settings` it removes all.
   */
  unsetQueues(queues: string, settings?: readonly (keyof ChangeableSettings)[], options?: CallOptions): Promise<void> {
    return unsetQueues(this.#session, this.#settings, queues, settings, options)
  }

  /** Lists the overrides of `setQueues`, in the order in which they were set. */
  queueOverrides(options?: CallOptions): Promise<QueueOverride[]> {
    return listQueueOverrides(this.#session, options)
  }

  /** Lists RabbitMQ's policies and operator policies. Requires `observe`, or `policymaker` for one's own virtual hosts. */
  policies(options?: CallOptions): Promise<ListedPolicy[]> {
    return listPolicies(this.#session, options)
  }

  /**
   * Adds a policy, or replaces the one with the same name. It applies to the queues, streams and exchanges that match
   * it, now or later. Requires `manage` or `policymaker`, or `admin` for an operator policy. A policy that forwards
   * messages also requires `queues` and `publish` for its whole virtual host.
   */
  setPolicy(policy: Policy, options?: CallOptions): Promise<void> {
    return setPolicy(this.#session, this.#settings, policy, options)
  }

  /** Removes a policy. Rejects with `NotFound` if there is none. Requires the same permission as `setPolicy`. */
  removePolicy(name: PolicyName, options?: CallOptions): Promise<void> {
    return removePolicy(this.#session, this.#settings, name, options)
  }

  /**
   * Explains the routing of a topic without publishing: the queues that would get a message, and the clients that would
   * handle a request, each with the matching patterns. With the option `exchange` it lists the queues that would get a
   * message with this routing key from the exchange.
   */
  async route(topic: string | Topic, options?: RouteOptions): Promise<TopicRoute> {
    const query = readRoute(partsOf(topic).name, options)
    const signal = options?.signal
    return await this.#session.queries.ask('route', query, { signal })
  }

  /** Lists the links into this cluster by name. Needs `observe`, or the permission to read the store `meshmq.links`. */
  async links(options?: CallOptions): Promise<LinkStats[]> {
    return await this.#linkRecords('links', options).list(this.#session.clock.wallMs())
  }

  /**
   * Resumes a stopped link by skipping what has stopped it: a message that this cluster refuses, or messages that the
   * source stream no longer has. Rejects with `Precondition` if the link has not stopped for one of these reasons.
   */
  async skipLink(name: string, options?: CallOptions): Promise<void> {
    await this.#linkRecords('skipLink', options).change(name, (record) => afterSkip(name, record))
  }

  /** Removes a link from lists and metrics, and ends its runners. A link that is run again keeps its position. */
  async removeLink(name: string, options?: CallOptions): Promise<void> {
    await this.#linkRecords('removeLink', options).change(name, (record) => ({ ...record, isRemoved: true }))
  }

  #linkRecords(call: string, options: CallOptions | undefined): LinkRecords {
    return new LinkRecords(new Store(LINKS_STORE, this.#session, this.#settings), rejectUnknown(call, options))
  }

  /** Lists the streams that the user may see, in the order of their names. */
  async streams(options: StatsOptions = {}): Promise<StreamStats[]> {
    rejectUnknown('streams', options, STATS_OPTIONS)
    const query = { consistent: flag('consistent', options.consistent, false) }
    const streams = await untilCounted(this.#session, this.#settings, (countWaitMs) =>
      readAllPages((after) =>
        this.#session.queries.ask('streams', { ...query, after, countWaitMs }, { signal: options.signal }),
      ),
    )
    return streams.map(streamStatsOf)
  }

  /**
   * Lists the consumer groups of Kafka and Redis clients that the user may see, in the order of their names. A group is
   * listed once for each stream that it reads.
   */
  async consumerGroups(options: ConsumerGroupsOptions = {}): Promise<ConsumerGroupStats[]> {
    rejectUnknown('consumerGroups', options, [...STATS_OPTIONS, 'stream'])
    const { stream: name, signal } = options
    if (name !== undefined) checkStreamName(name)
    const query = { consistent: flag('consistent', options.consistent, false), ...defined({ name }) }
    const groups = await readAllPages((after) =>
      this.#session.queries.ask('consumerGroups', { ...query, after }, { signal }),
    )
    return groups.flat()
  }

  /** Returns one page of the SDK, Kafka and Redis groups that the user may see. A group has one row per stream. */
  groups(options?: GroupPageOptions): Promise<GroupPage> {
    return new Groups(this.#session, this.#settings).page(options)
  }

  /** Describes a group of any kind: its partitions, members and messages in flight. Rejects with `NotFound`. */
  group(name: GroupName, options?: StatsOptions): Promise<GroupDetails> {
    return new Groups(this.#session, this.#settings).details(name, options)
  }

  /**
   * Makes a group of any kind continue at another position, like `group.seek`. Rejects with `Precondition` while a Kafka
   * group has members, except in a dry run. A Redis group keeps its messages in flight.
   */
  seekGroup(name: GroupName, to: ReadFrom, options?: SeekOptions): Promise<SeekResult> {
    return new Groups(this.#session, this.#settings).seek(name, to, options)
  }

  /**
   * Lists stalled groups and queues, queues with many failures, limits that are nearly reached, and schedules that
   * cannot run. Requires the permission `observe`.
   */
  problems(options?: ProblemsOptions): Promise<Problems> {
    return listProblems(this.#session, options)
  }

  /** Lists the exchanges that the user may see, with their outgoing bindings. AMQP clients create exchanges. */
  async exchanges(options?: CallOptions): Promise<Exchange[]> {
    const signal = rejectUnknown('exchanges', options)
    return await readAllPages((after) =>
      this.#session.queries.ask('exchanges', { after, consistent: true }, { signal }),
    )
  }

  /** Lists the limits that operators can set, with their present use. Requires the permission `observe`. */
  limits(options?: CallOptions): Promise<LimitUsage[]> {
    return listLimits(this.#session, options)
  }

  /**
   * Sets a limit of the cluster, or restores its default if `value` is null. A value below the present use refuses new
   * items, and removes none. Requires the permission `admin`.
   */
  setLimit(name: LimitName, value: number | null, options?: CallOptions): Promise<void> {
    return setLimit(this.#session, this.#settings, name, value, options)
  }

  /**
   * Protects the queues, streams, stores and groups whose names match the pattern, such as `payments.#` or `payments-*`.
   * Deleting or purging one then fails with `Forbidden`, for every user. Requires the permission `admin`.
   */
  protect(pattern: string, options?: CallOptions): Promise<void> {
    return changeProtection(this.#session, this.#settings, 'protect', pattern, options)
  }

  /** Removes a protected pattern. Rejects with `NotFound` if there is no such pattern. Requires the permission `admin`. */
  unprotect(pattern: string, options?: CallOptions): Promise<void> {
    return changeProtection(this.#session, this.#settings, 'unprotect', pattern, options)
  }

  /**
   * Says how a queue or stream is in use, as in `it has consumers`, or resolves with undefined. Pruning and AMQP's
   * `if-unused` spare what is in use. Requires the permission `observe`.
   */
  async useOf(name: string, options?: CallOptions): Promise<string | undefined> {
    const signal = rejectUnknown('useOf', options)
    return (await this.#session.queries.ask('use', { name, consistent: true }, { signal })) ?? undefined
  }

  /** Lists the protected patterns, sorted. Requires the permission `observe`. */
  protectedPatterns(options?: CallOptions): Promise<string[]> {
    return listProtectedPatterns(this.#session, options)
  }

  /**
   * Reports the Redis keys and their memory by database and by user, and the scripts that cost most. A user without the
   * permission `observe` gets only its own keys and scripts.
   */
  async redisUsage(options?: CallOptions): Promise<RedisUsage> {
    const signal = rejectUnknown('redisUsage', options)
    return await this.#session.queries.ask('redisUsage', { consistent: true }, { signal })
  }

  /** Lists one page of the Redis keys for which the user has the permission `read`. */
  redisKeys(options?: RedisKeysOptions): Promise<RedisKeyPage> {
    return listRedisKeys(this.#session, options)
  }

  /**
   * Returns a Redis key with one page of its content, or undefined if there is no such key. `name` is its name in the
   * cluster, as `redisKeys` lists it. Requires the permission `read` for that name.
   */
  redisKey(name: string, options?: RedisKeyOptions): Promise<RedisKeyContent | undefined> {
    return readRedisKey(this.#session, name, options)
  }

  /**
   * Lists one page of BullMQ's queues, with the numbers of their jobs and the reasons of failed jobs. The numbers need
   * the permission `observe` or `read`, and the reasons need `read`.
   */
  bullmqQueues(options?: BullmqQueuesOptions): Promise<BullmqQueuePage> {
    return listBullmqQueues(this.#session, options)
  }

  /**
   * Sets the key prefixes of in-memory Redis lists and streams. A new list or stream with such a prefix is kept in
   * memory, and other protocols cannot use it as a queue or stream. Null restores the default, `['rq:results:']`.
   * Requires the permission `admin`.
   */
  async setResidentPrefixes(prefixes: readonly string[] | null, options?: CallOptions): Promise<void> {
    const signal = rejectUnknown('setResidentPrefixes', options)
    rejectProblem(residentPrefixesProblem(prefixes))
    await this.#session.publisher.command(
      { type: 'setResidentPrefixes', prefixes },
      this.#settings.publishTimeoutMs,
      undefined,
      signal,
    )
  }

  /**
   * Sets the bucket to which streams with `offload` move their closed segments, as `s3://name/prefix`. Rejects with
   * `Precondition` if a member cannot write, read and delete there. If the cluster has already offloaded segments, the
   * new bucket must also be a replica of the present one. Requires the permission `admin`.
   */
  setBucket(url: string, options?: SetBucketOptions): Promise<void> {
    return new BucketCalls(this.#session, this.#settings).set(url, options)
  }

  /** Describes the offload bucket and each member's access, or returns undefined if unset. Requires `observe`. */
  bucketStatus(options?: CallOptions): Promise<BucketStatus | undefined> {
    return new BucketCalls(this.#session, this.#settings).status(options)
  }

  /**
   * Finds missing, damaged and orphaned objects in the offload bucket. The cluster then replaces each missing or
   * damaged object of which a member still has a copy. Requires the permission `admin`.
   */
  checkBucket(options?: CheckBucketOptions): Promise<BucketCheck> {
    return new BucketCalls(this.#session, this.#settings).check(options)
  }

  /**
   * Accepts the loss of the messages in a missing or damaged bucket object, so that readers and groups can skip them.
   * Rejects with `Precondition` if the object is intact, or a member can replace it. Requires the permission `admin`.
   */
  acceptObjectLoss(key: string, options?: CallOptions): Promise<void> {
    return new BucketCalls(this.#session, this.#settings).acceptLoss(key, options)
  }

  /** Lists the virtual hosts other than `/`. Requires the permission `observe`. */
  async virtualHosts(options?: CallOptions): Promise<VirtualHost[]> {
    return await new VirtualHosts(this.#session, this.#settings).list(rejectUnknown('virtualHosts', options))
  }

  /**
   * Adds a virtual host for AMQP clients, unless it exists. Its queues and exchanges have full names that begin with
   * its name and a dot. Rejects with `Precondition` if that prefix is in use, unless `adopt` is set. Requires the
   * permission `admin`.
   */
  addVirtualHost(name: string, options?: AddVirtualHostOptions): Promise<void> {
    return new VirtualHosts(this.#session, this.#settings).add(name, options)
  }

  /**
   * Removes a virtual host, and closes its connections. Rejects with `Precondition` while it has shared queues or
   * declared exchanges, unless `force` or `keep` is set. Requires the permission `admin`, and for `force` also the
   * permissions to delete its contents.
   */
  removeVirtualHost(name: string, options?: RemoveVirtualHostOptions): Promise<void> {
    return new VirtualHosts(this.#session, this.#settings).remove(name, options)
  }

  /**
   * Streams a backup of the running cluster: all queues with their messages and settings, as of the start of the call.
   * The parts make up one file for `meshmq restore`: `for await (const part of client.admin.backup()) await
   * file.write(part)`. Read them without long pauses, since a node keeps an unfinished backup for a minute.
   *
   * It fails if an object in the bucket is missing or damaged and no member has a copy, unless that loss was accepted, or
   * `acceptLoss` is set. `verifyBackup` from `meshmq/node` tells which messages a backup lacks.
   */
  backup(options?: BackupOptions): AsyncGenerator<Uint8Array, void> {
    return endable((withEnd) => readBackup(this.#session, options, withEnd))
  }

  /**
   * Records the present time as that of the last successful backup, which the status and the metrics show. Call it when
   * a backup is verified and stored, as `meshmq backup` does. Requires the permission `admin`.
   */
  recordBackup(options?: CallOptions): Promise<void> {
    return recordBackup(this.#session, this.#settings, options)
  }

  /** Lists all users, without their secrets. Requires the permission `admin`. */
  users(options?: CallOptions): Promise<UserInfo[]> {
    return listUsers(this.#session, options)
  }

  /**
   * Creates the user, or changes the named fields. The change takes effect at once, for open connections too. Requires
   * the permission `admin`, except that users may change their own `password`, unless they logged in through a
   * trust rule.
   *
   * The first user of a cluster without tokens must be an admin with a password, a token or a trust rule. Otherwise the
   * call rejects with `Precondition`.
   */
  setUser(user: string, changes: UserChanges, options?: CallOptions): Promise<void> {
    return setUser(this.#session, this.#settings, user, changes, options)
  }

  /**
   * Generates an access key for clients of Amazon SQS and SNS. It works once `setUser` has given its id to a user.
   * Store the secret: no call returns it again. Requires the permission `admin`. Rejects with `Precondition` if the
   * node does not have the option `accessKeySecret`.
   */
  generateAccessKey(options?: CallOptions): Promise<AccessKey> {
    return generateAccessKey(this.#session, options)
  }

  /** Removes the user, and closes the user's connections. Requires the permission `admin`. */
  removeUser(user: string, options?: CallOptions): Promise<void> {
    return removeUser(this.#session, this.#settings, user, options)
  }

  /**
   * Exports the cluster's configuration, without messages: shared queues with their settings and bindings, exchanges,
   * overrides, policies, and users with their password hashes. The result can be stored as JSON, and passed to
   * `importDefinitions`.
   */
  exportDefinitions(options?: ExportOptions): Promise<Definitions> {
    return runExport(this.#session, options)
  }

  /**
   * Returns what `importDefinitions` would create, change and remove, and changes nothing. It rejects if the cluster
   * would refuse the import, and with `Precondition` for a change that an import cannot make, such as fewer partitions.
   * Requires the permission `admin`, and the permissions of the import.
   */
  diffDefinitions(definitions: Definitions, options?: DiffOptions): Promise<DefinitionsDiff> {
    return runDiff(this.#session, this.#settings, definitions, options)
  }

  /**
   * Creates or updates everything that the definitions name, and removes only what `prune` asks for. If they are
   * invalid, or the cluster would reject a part of them, the call rejects before anything is changed. The call is
   * idempotent: repeat it after an error with the outcome `unknown`, such as a lost connection.
   */
  importDefinitions(definitions: Definitions, options?: ImportOptions): Promise<void> {
    return runImport(this.#session, this.#settings, definitions, options)
  }

  /**
   * Returns the cluster's status from the view of the connected node. A user without the permission `observe` gets only
   * `node`, `version`, `machine` and `permissions`.
   */
  async cluster(options?: CallOptions): Promise<ClusterStatus> {
    return await this.#session.queries.ask('cluster', {}, { signal: rejectUnknown('cluster', options) })
  }
}
