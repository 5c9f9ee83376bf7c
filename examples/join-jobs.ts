/**
 * Fan-out and join: a book is rendered chapter by chapter, and bound exactly once when all chapters are done, although
 * its handler fails halfway and runs again.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'meshmq'
import { startNode } from 'meshmq/node'

const HOUR = 3_600_000
const server = 'ws://127.0.0.1:7271'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-join-jobs-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7271', dataDir, cluster: { n1: server } })
await node.ready()

const client = await connect(server, { logger: false })
const books = client.queue<{ chapters: string[] }>('books')
const chapters = client.queue<string>('chapters')
const bindery = client.queue<{ files: string[] }>('bindery')
for (const queue of [books, chapters, bindery]) await queue.declare({ results: { ttlMs: HOUR }, maxAttempts: 5 })

const rendered: string[] = []
await chapters.consume(({ body: title }) => {
  rendered.push(title)
  return `${title}.pdf`
})

let bound = 0
await bindery.consume(({ body: { files } }) => {
  bound++
  return `a book of ${files.join(', ')}`
})

await books.consume(async (book) => {
  // With a dedupId, another attempt gets the ids of the first one, and starts no chapter again.
  const sending = book.body.chapters.map((title, i) =>
    chapters.send(title, { dedupId: `${book.id}/${i}`, dedupMs: HOUR }),
  )
  const files: string[] = []
  for (const { id } of await Promise.all(sending)) {
    files.push(await chapters.result<string>(id, { timeoutMs: 60_000, signal: book.signal }))
    await book.progress({ done: files.length, of: sending.length })
    console.log(`attempt ${book.attempt}:`, (await books.job(book.id))?.progress)
    if (book.attempt === 1 && files.length === 2) throw new Error('this worker fails halfway')
  }
  // The last job starts if and only if this message is acknowledged, which happens once.
  await client.transaction((tx) => {
    tx.ack(book, { result: files })
    tx.send(bindery, { files })
  })
})

const { id } = await books.send({ chapters: ['one', 'two', 'three'] })
assert.deepEqual(await books.result(id, { timeoutMs: 30_000 }), ['one.pdf', 'two.pdf', 'three.pdf'])
while ((await bindery.stats()).settled === 0) await sleep(50)
console.log((await bindery.jobs())[0]?.result)
assert.equal((await bindery.stats({ consistent: true })).published, 1)
await client.close()

console.log(`rendered ${rendered.length} chapters, and bound ${bound} book`)
assert.deepEqual(rendered, ['one', 'two', 'three'])
assert.equal(bound, 1)
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
