/** The Pub/Sub commands, which are built on broadcasts. Channels belong to no database. */

import { limits } from '../../../../wire/limits.ts'
import { missingPermission } from '../../../../wire/model/permissions/refusals.ts'
import { systemClock } from '../../../base/clock.ts'
import { inSlices } from '../../../base/time-slice.ts'
import { type Args, word } from '../../../redis-keyspace/base/arguments.ts'
import { noLogin, quoted, Refusal, refusal, wrongArity } from '../../../redis-keyspace/base/errors.ts'
import { matchesGlob } from '../../../redis-keyspace/base/glob.ts'
import { bytesOfName, channelOf } from '../../../redis-keyspace/base/names.ts'
import { Aggregate, type Reply } from '../../../redis-keyspace/base/replies.ts'
import type { ListenerKind } from '../../shared/broadcasts.ts'
import type { Command, Commands, Connection, PlannedCommand } from '../command.ts'
import { subcommands } from '../commands/subcommands.ts'
import { holdingError } from '../held-memory.ts'
import { messageOfString } from '../mapping.ts'
import { KEY_EVENT_CHANNELS } from './key-events.ts'
import { GLOB, subscriptionBytesOf } from './subscriptions.ts'

const SUBSCRIPTIONS_MAX = 100_000
const COUNTED_CHANNELS_MAX = 10_000
/**
 * The most patterns of one connection. A node allows few patterns, since it matches each of them against every new
 * channel.
 */
const PATTERNS_MAX = limits.broadcastPatternsMax / 8

function forbidden(user: string, permission: 'publish' | 'subscribe', channel: Buffer): Refusal {
  const cause = missingPermission(user, permission, channel.toString('utf8', 0, 128))
  return new Refusal(`NOPERM this user has no permissions to access the ${quoted(channel)} channel: ${cause}`)
}

function checkPattern(pattern: Buffer): void {
  if (pattern.length > limits.nameBytesMax) throw refusal(`a pattern may have ${limits.nameBytesMax} bytes`)
}

/** Each confirmation is written as soon as its subscription exists, so that no message can overtake it. */
function subscribe(kind: ListenerKind): Command {
  return {
    arity: -2,
    flags: ['pubsub', 'no_multi'],
    async run(connection, args) {
      const { subscriptions, services } = connection
      const [names, { session }] = [args.slice(1), await connection.client()]
      const user = services.host.principalOf(session)
      if (user === undefined) throw noLogin
      if (subscriptions.size + names.length > SUBSCRIPTIONS_MAX) {
        throw refusal(`a connection may have ${SUBSCRIPTIONS_MAX} subscriptions`)
      }
      const bytes = names.reduce((sum, name) => sum + subscriptionBytesOf(name), 0)
      const refused = holdingError(connection, 'subscriptions', subscriptions.size + names.length, bytes)
      if (refused !== undefined) throw refused
      for (const name of names) {
        // The events of a key need no permission for their channel, but the permission to see the key.
        if (kind === 'channel' && KEY_EVENT_CHANNELS.includes(channelOf(name))) continue
        if (kind === 'pattern') checkPattern(name)
        else if (!services.host.may(session, 'subscribe', channelOf(name))) {
          services.host.auditOf(session)?.rejected({ action: 'listen', subject: channelOf(name) }, 'Forbidden')
          throw forbidden(user, 'subscribe', name)
        }
      }
      if (kind === 'pattern' && subscriptions.countWith(kind, names) > PATTERNS_MAX) {
        throw refusal(`a connection may have ${PATTERNS_MAX} patterns`)
      }
      for (const name of names) {
        subscriptions.add(kind, name, user)
        connection.send(new Aggregate('push', [word(args[0]).toLowerCase(), name, subscriptions.countFor(kind)]))
      }
      return new Aggregate('sequence', [])
    },
  }
}

function unsubscribe(kind: ListenerKind): Command {
  return {
    arity: -1,
    flags: ['pubsub', 'no_multi'],
    run({ subscriptions }, args) {
      const names = args.length > 1 ? args.slice(1) : subscriptions.list(kind)
      const replies = (names.length > 0 ? names : [null]).map((name) => {
        if (name !== null) subscriptions.remove(kind, name)
        return new Aggregate('push', [word(args[0]).toLowerCase(), name, subscriptions.countFor(kind)])
      })
      return new Aggregate('sequence', replies)
    },
  }
}

/** The message is broadcast only when the pipeline is applied, so the writes of earlier commands take effect first. */
function publish(isShard: boolean): PlannedCommand {
  return {
    arity: 3,
    flags: ['pubsub'],
    plan(plan, args) {
      const { services, login } = plan.connection
      const bytesMax = limits.pubSubBytesMax
      const rejectionOf = ([, name, value]: Args): Refusal | undefined => {
        const { session } = login.raw!
        if (!services.host.may(session, 'publish', channelOf(name!)))
          return forbidden(services.host.principalOf(session) ?? '', 'publish', name!)
        if (value!.length <= bytesMax) return undefined
        return refusal(`a message of Pub/Sub may have ${bytesMax} bytes, and this one has ${value!.length}`)
      }
      const send = async (request: Args): Promise<Reply> =>
        rejectionOf(request) ??
        services.host.broadcasts.send(channelOf(request[1]!), isShard, messageOfString(request[2]!), plan.connection)
      const all = [args, ...plan.mergeFollowing(() => true)]
      // In MULTI, check the messages now: after the commit it is too late to discard the transaction's other commands.
      const rejection = plan.isTransaction ? all.map(rejectionOf).find((each) => each !== undefined) : undefined
      if (rejection !== undefined) throw rejection
      return plan.addPublish(args[1]!, async () => new Aggregate('sequence', await Promise.all(all.map(send))))
    },
  }
}

/** Counts the subscribers of each channel. Omits the channels that the user may not subscribe to. */
async function countsOf(connection: Connection, kind: ListenerKind, names: readonly string[] | null) {
  const { host } = connection.services
  const { session } = await connection.client()
  const counts = await host.broadcasts.counts(kind, names)
  await inSlices(systemClock, counts.keys(), (name) => host.may(session, 'subscribe', name) || counts.delete(name))
  return counts
}

function channels(kind: ListenerKind) {
  return async (connection: Connection, args: Args): Promise<Reply> => {
    if (args.length > 3) throw wrongArity(`pubsub|${word(args[1])}`)
    if (args.length === 3) checkPattern(args[2]!)
    const found: Buffer[] = []
    await inSlices(systemClock, (await countsOf(connection, kind, null)).keys(), (name) => {
      const channel = bytesOfName(name)
      if (args.length === 2 || matchesGlob(args[2]!, channel)) found.push(channel)
    })
    return found
  }
}

function subscribers(kind: ListenerKind) {
  return async (connection: Connection, args: Args): Promise<Reply> => {
    if (args.length - 2 > COUNTED_CHANNELS_MAX) throw refusal(`a command may name ${COUNTED_CHANNELS_MAX} channels`)
    const names = args.slice(2).map(channelOf)
    const counts = await countsOf(connection, kind, [...new Set(names)])
    return names.flatMap((name, i) => [args[2 + i]!, counts.get(name) ?? 0])
  }
}

export const pubsubCommands: Commands = {
  SUBSCRIBE: subscribe('channel'),
  PSUBSCRIBE: subscribe('pattern'),
  SSUBSCRIBE: subscribe('shard'),
  UNSUBSCRIBE: unsubscribe('channel'),
  PUNSUBSCRIBE: unsubscribe('pattern'),
  SUNSUBSCRIBE: unsubscribe('shard'),
  PUBLISH: publish(false),
  SPUBLISH: publish(true),
  PUBSUB: {
    arity: -2,
    flags: ['pubsub'],
    run: subcommands<Connection, Promise<Reply>>({
      CHANNELS: [-2, channels('channel')],
      SHARDCHANNELS: [-2, channels('shard')],
      NUMSUB: [-2, subscribers('channel')],
      SHARDNUMSUB: [-2, subscribers('shard')],
      NUMPAT: [
        2,
        async ({ services }) => {
          const patterns = await services.host.broadcasts.counts('pattern', null)
          return [...patterns.keys()].filter((name) => name.startsWith(GLOB)).length
        },
      ],
    }),
  },
}
