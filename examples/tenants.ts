/**
 * Fair queueing: ten thousand tenants share a queue. One of them has a large backlog, and does not delay the others.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7281'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-tenants-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7281', dataDir, cluster: { n1: server } })
await node.ready()
const client = await connect(server, { logger: false })

const TENANTS = 10_000
const jobs = client.queue<{ tenant: string }>('jobs')
await jobs.declare()
const send = (tenant: string) => jobs.send({ tenant }, { key: tenant })

await Promise.all(Array.from({ length: 20_000 }, () => send('large')))
await Promise.all(Array.from({ length: TENANTS }, (_, i) => send(`small ${i}`)))
console.log('one tenant has 20,000 jobs, and 10,000 tenants came later with one job each')

const done = { large: 0, small: 0 }
await new Promise<void>((resolve) => {
  void jobs.consume(({ key }) => {
    done[key === 'large' ? 'large' : 'small']++
    if (done.small === TENANTS) resolve()
  })
})
console.log(`all small tenants are served; meanwhile the large one got ${done.large} of its jobs done`)

assert.ok(done.large > 0 && done.large < TENANTS / 10, 'the tenants are served round robin')
await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
