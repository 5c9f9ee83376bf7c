/** Copies the selected keys. Each key replaces what the destination has, so any page of the scan can be repeated. */
import { MeshError } from '../../../wire/errors.ts'
import { allOf, type Connection, retrying } from './connection.ts'
import { classify, type Form } from './frameworks.ts'
import { forEachPage } from './lanes.ts'
import { type Marker, writeMarker } from './marker.ts'
import type { Request } from './probes.ts'
import { bytesOf, type Key, type Part, readKeys, readPages } from './read.ts'
import type { Bytes } from './resp.ts'
import type { Migration, Pair } from './server.ts'
import { collisionProblem } from './survey.ts'

/** The rows of a page are split into requests of this size, unless one row is larger. */
const REQUEST_BYTES = 1024 * 1024
const ADD_COMMANDS: Readonly<Record<string, string>> = { list: 'RPUSH', set: 'SADD', zset: 'ZADD', hash: 'HSET' }
/** A list or stream that a script creates is resident. */
const CREATE_RESIDENT = 'return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))'
/** The most strings in a request with several rows. It must stay below the few thousand that Lua can unpack. */
const REQUEST_STRINGS = 1_000

/** Copies from the marker's position on, and returns the number of keys. `isEmpty`: the destination has no selected key. */
export async function copy(
  migration: Migration,
  marker: Marker,
  isEmpty: boolean,
  onProgress: (keys: number) => void,
): Promise<number> {
  const { next } = marker
  let copied = 0
  if (next === null) return copied
  await writeMarker(migration, marker)
  for (const pair of migration.pairs.filter(({ from }) => from.number >= next.database)) {
    const { from } = pair
    await forEachPage(
      pair,
      from.scan(migration.match, from.number === next.database ? next.cursor : '0'),
      (own, keys) => retrying(() => readKeys(own.from, keys, (key) => copyKey(own, key, isEmpty))),
      async ({ keys, cursor }) => {
        if (keys.length === 0) return
        await writeMarker(migration, { ...marker, next: { database: from.number + Number(cursor === '0'), cursor } })
        copied += keys.length
        onProgress(copied)
      },
    )
  }
  await writeMarker(migration, { ...marker, next: null })
  return copied
}

/** Deletes the selected keys at the destination. */
export async function clear({ pairs, match, destination }: Migration): Promise<void> {
  for (const pair of pairs) {
    const { to } = pair
    if (match === undefined && destination.isMeshmq) await flush(pair)
    else {
      const shared = await to.sharedKeys(match)
      for await (const { keys } of to.pages(match)) {
        const own = keys.filter((key) => !shared.has(key))
        await retrying(() => allOf(own.map((key) => to.connection.call('UNLINK', key))))
      }
    }
  }
}

/**
 * meshmq's FLUSHDB spares the queues and streams of other protocols, and the copy must not overwrite them either. The
 * check has looked for them, but they may be newer, and meshmq 0.6 does not list them.
 */
async function flush({ from, to }: Pair): Promise<void> {
  await retrying(() => to.connection.call('FLUSHDB'))
  for await (const { keys } of to.scan(undefined)) {
    const counts = await retrying(() => allOf(keys.map((key) => from.connection.call('EXISTS', key))))
    const taken = keys[counts.indexOf(1)]
    if (taken !== undefined) throw new MeshError('Precondition', `nothing was copied: ${collisionProblem(to, taken)}`)
  }
}

async function copyKey({ from, to }: Pair, key: Key, isEmpty: boolean): Promise<void> {
  const { name, type, deadline, firstPage } = key
  const hasForm = to.server.isMeshmq && (type === 'list' || type === 'stream')
  const form = hasForm ? (await classify(from, key)).form : 'right'
  // Only lists and streams change if they are written twice.
  const mustDelete = !isEmpty || type === 'list' || type === 'stream'
  // Requests are held back until the next page or the end, so that a key with one page takes one round trip.
  let requests: Request[] = mustDelete ? [['DEL', name]] : []
  let needsScript = form === 'resident'
  const add = async (parts: readonly Part[]) => {
    for (const request of parts.flatMap((part) => requestsOf(key, form, part, to.server.countsEntries))) {
      const [command, , ...args] = request
      const isScripted = needsScript && command !== 'XGROUP' && args.length <= REQUEST_STRINGS
      requests.push(isScripted ? ['EVAL', CREATE_RESIDENT, 1, name, command, ...args] : request)
      needsScript = false
      // The node routes the later commands by the key's form, so the key must exist first.
      if (isScripted) await flush()
    }
    if (firstPage.next !== undefined) await flush()
  }
  const flush = () => {
    const sent = send(to.connection, requests)
    requests = []
    return sent
  }
  await readPages(from, key, add, type === 'list' && form === 'left')
  if (Number.isFinite(deadline)) requests.push(['PEXPIRE', name, remainingMs(deadline)])
  await flush()
}

function send(connection: Connection, requests: readonly Request[]): Promise<unknown> {
  return allOf(requests.map((request) => connection.call(...request)))
}

function remainingMs(deadline: number): number {
  return Math.max(0, Math.ceil(deadline - performance.now()))
}

function requestsOf({ name, type }: Key, form: Form, part: Part, setsCounts: boolean): Request[] {
  switch (part.kind) {
    case 'rows': {
      const { rows, deadlines = [] } = part
      if (type === 'string') return [['SET', name, rows[0]![0]!]]
      if (type === 'stream') return rows.map((row) => ['XADD', name, ...row])
      const command = form === 'left' ? 'LPUSH' : ADD_COMMANDS[type]!
      const ordered = type === 'zset' ? rows.map((row) => row.toReversed()) : rows
      const requests = batchesOf(ordered).map((batch): Request => [command, name, ...batch])
      for (const [i, deadline] of deadlines.entries()) {
        if (Number.isFinite(deadline))
          requests.push(['HPEXPIRE', name, remainingMs(deadline), 'FIELDS', 1, rows[i]![0]!])
      }
      return requests
    }
    case 'lastId': {
      const { id, added, maxDeletedId } = part
      const requests = part.isDeleted ? deletedIdRequests(name, id) : []
      // Redis computes a group's lag as `entries-added` minus `entries-read`, so it needs both or neither.
      if (setsCounts && added) requests.push(['XSETID', name, id, 'ENTRIESADDED', added, 'MAXDELETEDID', maxDeletedId])
      return requests
    }
    case 'group':
      return [
        [
          'XGROUP',
          'CREATE',
          name,
          part.group,
          part.lastId,
          ...(setsCounts ? ['ENTRIESREAD', part.entriesRead ?? -1] : []),
        ],
        ...part.consumers.map((consumer): Request => ['XGROUP', 'CREATECONSUMER', name, part.group, consumer]),
      ]
    case 'pending':
      return part.entries.map(({ id, consumer, idleMs, deliveries }) => {
        return [
          'XCLAIM',
          name,
          part.group,
          consumer,
          0,
          id,
          'IDLE',
          idleMs,
          'RETRYCOUNT',
          deliveries,
          'FORCE',
          'JUSTID',
        ]
      })
  }
}

/** Gives a stream a last id that no entry has. */
function deletedIdRequests(name: Bytes, id: string): Request[] {
  // No entry can have the id 0-0, so such a stream was created by a group. For other ids, XSETID would be simpler,
  // but it makes a stream resident.
  return id === '0-0'
    ? [
        ['XGROUP', 'CREATE', name, 'migration', 0, 'MKSTREAM'],
        ['XGROUP', 'DESTROY', name, 'migration'],
      ]
    : [
        ['XADD', name, id, 'migration', ''],
        ['XDEL', name, id],
      ]
}

function batchesOf(rows: readonly Bytes[][]): Bytes[][] {
  const batches: Bytes[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const row of rows) {
    bytes += bytesOf(row)
    if (bytes > REQUEST_BYTES || batches.at(-1)!.length >= REQUEST_STRINGS) {
      batches.push([])
      bytes = bytesOf(row)
    }
    batches.at(-1)!.push(...row)
  }
  return batches
}
