/** The errors and descriptions of streams and their groups, both for resident streams and for streams that are stored on disk. */

import { idText } from '../../../wire/redis/entry-id.ts'
import type { GroupRow, PendingRow, Results } from '../../../wire/redis/results.ts'
import { type Argument, quotedArgument } from '../base/arguments.ts'
import { error } from '../base/errors.ts'
import { ErrorReply, mapOf, NO_ARRAY, type Reply } from '../base/replies.ts'

export const noStreamForGroup = error(
  'The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.',
)

export function noKeyOrGroup(key: Argument, group: Argument, isRead = false): ErrorReply {
  const suffix = isRead ? ' in XREADGROUP with GROUP option' : ''
  return new ErrorReply(
    `NOGROUP No such key ${quotedArgument(key)} or consumer group ${quotedArgument(group)}${suffix}`,
  )
}

/** For the subcommands of XGROUP and XINFO. */
export function noGroup([, , key, group]: readonly Argument[]): ErrorReply {
  return new ErrorReply(`NOGROUP No such consumer group ${quotedArgument(group!)} for key name ${quotedArgument(key!)}`)
}

/** The general fields of XINFO STREAM. Clients also expect the fields about Redis's radix tree, which are 0. */
export function streamFields(
  length: number,
  { lastId, maxDeletedId, added }: Pick<Results['inspect'], 'lastId' | 'maxDeletedId' | 'added'>,
  firstId = 0n,
): Record<string, Reply> {
  return {
    length,
    'radix-tree-keys': 0,
    'radix-tree-nodes': 0,
    'last-generated-id': idText(lastId),
    'max-deleted-entry-id': idText(maxDeletedId),
    'entries-added': added,
    'recorded-first-entry-id': idText(firstId),
  }
}

/** Converts the stored name of a group or consumer to the client's bytes. */
type Decode = (name: string) => Reply

/** The replies of XPENDING and XINFO. Groups and consumers must be in the order of their names' bytes, as in Redis. */
export class GroupReplies {
  readonly #decode: Decode

  constructor(decode: Decode) {
    this.#decode = decode
  }

  pendingSummary({ pending, firstPending, lastPending, consumers }: GroupRow): Reply {
    if (pending === 0) return [0, null, null, NO_ARRAY]
    const counts = consumers
      .filter((each) => each.pending > 0)
      .map((each): Reply => [this.#decode(each.name), `${each.pending}`])
    return [pending, idText(firstPending!), idText(lastPending!), counts]
  }

  pendingEntries(entries: readonly PendingRow[]): Reply {
    return entries.map((each) => [
      idText(each.id),
      this.#decode(each.consumer),
      Math.round(each.idleMs),
      each.deliveries,
    ])
  }

  groups(groups: readonly GroupRow[]): Reply {
    return groups.map((group) => {
      const { name, consumerCount, pending } = group
      return mapOf({ name: this.#decode(name), consumers: consumerCount, pending, ...progressFields(group) })
    })
  }

  consumers({ consumers }: GroupRow): Reply {
    return consumers.map(({ name, pending, idleMs, inactiveMs }) =>
      mapOf({ name: this.#decode(name), pending, idle: Math.round(idleMs), inactive: Math.round(inactiveMs ?? -1) }),
    )
  }

  /** The groups of XINFO STREAM with FULL. `nowMs` is the Unix time. */
  fullGroups(groups: readonly GroupRow[], nowMs: number): Reply {
    const timeOf = (idleMs: number) => Math.round(nowMs - idleMs)
    return groups.map((group) =>
      mapOf({
        name: this.#decode(group.name),
        ...progressFields(group),
        'pel-count': group.pending,
        pending: group.entries.map((each) => [
          idText(each.id),
          this.#decode(each.consumer),
          timeOf(each.idleMs),
          each.deliveries,
        ]),
        consumers: group.consumers.map(({ name, idleMs, inactiveMs, pending, entries }) =>
          mapOf({
            name: this.#decode(name),
            'seen-time': timeOf(idleMs),
            'active-time': inactiveMs === undefined ? -1 : timeOf(inactiveMs),
            'pel-count': pending,
            pending: entries.map((each) => [idText(each.id), timeOf(each.idleMs), each.deliveries]),
          }),
        ),
      }),
    )
  }
}

function progressFields({ lastId, read, lag }: GroupRow): Record<string, Reply> {
  return { 'last-delivered-id': idText(lastId), 'entries-read': read || null, lag: lag ?? null }
}
