/**
 * An outbox: a service changes its database and publishes a message about that, and neither happens without the other.
 *
 * The service writes the message into a table, in the same transaction of the database as the change. A relay publishes
 * the rows and marks them. It may be killed between the two, and then publishes a row again. The row's number is the
 * `dedupId`, which makes the publish idempotent: the cluster stores the message once.
 */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7261'
const directory = await mkdtemp(join(tmpdir(), 'meshmq-outbox-'))
const dataDir = join(directory, 'node')
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7261', dataDir, cluster: { n1: server } })
await node.ready()

interface Tables {
  readonly users: string[]
  readonly outbox: { readonly id: number; readonly topic: string; readonly body: unknown; isPublished: boolean }[]
}

/** Stands for your database. A file is replaced as a whole, so a change of several tables happens at once. */
const database = {
  path: join(directory, 'database.json'),
  async read(): Promise<Tables> {
    return JSON.parse(await readFile(this.path, 'utf8'))
  },
  async transaction(change: (tables: Tables) => void): Promise<void> {
    const tables = await this.read()
    change(tables)
    await writeFile(`${this.path}.new`, JSON.stringify(tables))
    await rename(`${this.path}.new`, this.path)
  },
}
await writeFile(database.path, JSON.stringify({ users: [], outbox: [] }))

/** The service. Its message is written together with the user. */
async function signUp(name: string): Promise<void> {
  await database.transaction(({ users, outbox }) => {
    users.push(name)
    outbox.push({ id: outbox.length + 1, topic: 'user.created', body: { name }, isPublished: false })
  })
}

/** The relay, which runs beside the service. `diesAt` is the row at which it is killed, after publishing the row. */
async function relay(diesAt?: number): Promise<number> {
  const client = await connect(server)
  let duplicates = 0
  try {
    for (const { id, topic, body, isPublished } of (await database.read()).outbox) {
      if (isPublished) continue
      const dedupMs = 24 * 3_600_000 // longer than any downtime of the relay
      const { duplicate } = await client.publish(topic, body, { dedupId: `outbox-${id}`, dedupMs })
      if (duplicate) duplicates++
      if (id === diesAt) return duplicates
      await database.transaction(({ outbox }) => {
        outbox[id - 1]!.isPublished = true
      })
    }
    return duplicates
  } finally {
    await client.close()
  }
}

const reader = await connect(server)
const mails = reader.queue<{ name: string }>('welcome-mails')
await mails.declare()
await mails.bind('user.created')

for (const name of ['jo', 'kim', 'lee']) await signUp(name)
await relay(2)
console.log('the relay was killed after it had published row 2, and before it had marked the row')
console.log('duplicates that the next relay published, and the cluster dropped:', await relay())

const messages = await mails.receive({ max: 10 })
console.log('mails to', messages.map(({ body }) => body.name).join(', '))
assert.deepEqual(
  messages.map(({ body }) => body.name),
  ['jo', 'kim', 'lee'],
  'each message is there once',
)
for (const message of messages) await message.ack()

await reader.close()
await node.stop()
await rm(directory, { recursive: true })
console.log('done')
