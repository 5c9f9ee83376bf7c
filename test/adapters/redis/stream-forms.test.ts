/** One table of commands, which gives the same replies for a stream on disk, in memory, or converted at any step. */
import { describe, expect, it } from 'vitest'
import { newKey, redisAt, useCluster } from './cluster.ts'

const mesh = useCluster(1)
const read = (count: number) => `XREADGROUP GROUP g c COUNT ${count} STREAMS KEY >`

/** The stream has the ids 1 to 5, and the group is at its start. After the commands it has this `entries-read` and `lag`. */
const table: [name: string, commands: string[], read: number | null, lag: number][] = [
  ['nothing read', [], null, 5],
  ['some read', [read(2)], 2, 3],
  ['all read', [read(9)], 5, 0],
  ['unread entries deleted', [read(1), 'XDEL KEY 4 5'], 1, 2],
  ['the next entry deleted', [read(1), 'XDEL KEY 2 2 9'], 1, 3],
  ['deleted before any read', ['XDEL KEY 3'], null, 4],
  ['read entries deleted', [read(3), 'XDEL KEY 1 3'], 3, 2],
  ['deleted on both sides', [read(2), 'XDEL KEY 1 4'], 2, 2],
  ['read up to a deleted entry', [read(1), 'XDEL KEY 4', read(1)], null, 2],
  ['read past a deleted entry', [read(1), 'XDEL KEY 2', read(1)], 3, 2],
  ['added and read after a deletion', [read(1), 'XDEL KEY 4 5', 'XADD KEY 6 f v', read(9)], 6, 0],
  ['read entries trimmed', [read(3), 'XTRIM KEY MAXLEN 3'], 3, 2],
  ['unread entries trimmed', [read(1), 'XTRIM KEY MAXLEN 2'], 1, 2],
  ['read after a trim', [read(1), 'XTRIM KEY MAXLEN 2', read(1)], 4, 1],
  ['moved to the end', ['XDEL KEY 4', 'XGROUP SETID KEY g $'], 5, 0],
  ['moved back before a deleted entry', [read(9), 'XDEL KEY 4', 'XGROUP SETID KEY g 2'], null, 2],
  ['moved past a deleted entry', ['XDEL KEY 2', 'XGROUP SETID KEY g 3'], 3, 2],
  ['created after a deletion', ['XDEL KEY 4', 'XGROUP DESTROY KEY g', 'XGROUP CREATE KEY g 1'], null, 3],
  ['moved between deleted entries', ['XDEL KEY 1', 'XDEL KEY 5', 'XGROUP SETID KEY g 3'], null, 1],
  ['read between deleted entries', ['XDEL KEY 2 5', read(2)], null, 1],
  ['read after a trim, before a deleted entry', ['XTRIM KEY MAXLEN 3', 'XDEL KEY 5', read(1)], null, 1],
  ['moved before trimmed entries', ['XTRIM KEY MAXLEN 2', 'XGROUP SETID KEY g 0'], 3, 2],
  ['first read after a trim', ['XTRIM KEY MAXLEN 3', read(1)], 3, 2],
  ['acknowledged after a deletion', [read(1), 'XDEL KEY 5', 'XACK KEY g 1'], 1, 3],
  ['nothing left to read', [read(1), 'XDEL KEY 2 3 4 5', read(1)], 1, 0],
  ['known again past the deleted entries', ['XDEL KEY 3', read(1), read(2)], 4, 1],
  ['moved beyond the end', ['XGROUP SETID KEY g 7'], null, 0],
  ['claimed and acknowledged', [read(3), 'XACK KEY g 1', 'XCLAIM KEY g d 0 2', 'XDEL KEY 5'], 3, 1],
]

/** Runs the commands, and moves the stream into memory before the one at this position. Returns all replies. */
async function run(commands: readonly string[], convertsAt: number) {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const call = (line: string) => redis.call(...(line.replace('KEY', key).split(' ') as [string, ...string[]]))
  for (let id = 1; id <= 5; id++) await call(`XADD KEY ${id} f v`)
  await call('XGROUP CREATE KEY g 0')
  const replies: unknown[] = []
  for (const [i, line] of [...commands, 'XINFO GROUPS KEY', 'XLEN KEY', 'XRANGE KEY - +', 'XPENDING KEY g'].entries()) {
    if (i === convertsAt) await redis.eval("return redis.call('XRANGE', KEYS[1], '-', '+')", 1, key)
    replies.push(await call(line))
  }
  return JSON.parse(JSON.stringify(replies).replaceAll(key, 'KEY'))
}

describe.each(table)('%s', (_, commands, read, lag) => {
  it('has the same replies in each form', async () => {
    const onDisk = await run(commands, -1)
    expect(onDisk[commands.length][0].slice(-4)).toEqual(['entries-read', read, 'lag', lag])
    for (let at = 0; at <= commands.length; at++) expect(await run(commands, at), `converted at ${at}`).toEqual(onDisk)
  })
})
