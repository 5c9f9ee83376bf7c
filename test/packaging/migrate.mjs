/** `meshmq migrate` between two nodes. Its Redis client must be in the bundle, since the package does not depend on one. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { startNode } from 'meshmq/node'

assert(!existsSync('node_modules/ioredis'))
const folder = mkdtempSync(join(tmpdir(), 'meshmq-migrate-'))
const listen = '127.0.0.1:0'
const options = { id: 'n1', listen, cluster: { n1: `ws://${listen}` }, redis: { listen }, logger: false }
const nodes = await Promise.all(['from', 'to'].map((name) => startNode({ ...options, dataDir: join(folder, name) })))
await Promise.all(nodes.map((node) => node.ready()))
const socket = connect(nodes[0].adapterPorts.redis, '127.0.0.1')
socket.write('RPUSH jobs first\r\n')
await once(socket, 'data')
socket.destroy()

const urls = nodes.map(({ adapterPorts }) => `redis://127.0.0.1:${adapterPorts.redis}`)
const { stdout } = await promisify(execFile)('node_modules/.bin/meshmq', ['migrate', ...urls])
assert.match(stdout, /verified 1 key: both sides are equal/)
await Promise.all(nodes.map((node) => node.stop()))
rmSync(folder, { recursive: true })
console.log('done')
