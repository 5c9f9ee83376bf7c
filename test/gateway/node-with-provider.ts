/** A node in memory and in virtual time, which trusts the identity provider `corp`. */
import { onTestFinished } from 'vitest'
import type { OpenSocket } from '../../client/connection/socket.ts'
import { type ConnectOptions, connectWith } from '../../client/index.ts'
import type { Credentials } from '../../node/auth/access.ts'
import { parseNodeOptions } from '../../node/config/config.ts'
import { GROUP, NodeCore } from '../../node/core/core.ts'
import { inProcessSockets } from '../../node/listeners/in-process-socket.ts'
import { selfOf } from '../../node/peers/handshake.ts'
import { Mesh } from '../../node/peers/mesh.ts'
import { openStorage } from '../../node/storage/open-storage.ts'
import { MemoryFiles } from '../../node/testing/memory-files.ts'
import { MemoryStore } from '../../node/testing/memory-store.ts'
import { TestClock } from '../../node/testing/test-clock.ts'
import { IdentityProvider } from '../support/identity-provider.ts'

const URL = 'ws://127.0.0.1:0'
const HOUR_MS = 3_600_000

export async function startWithProvider() {
  const clock = new TestClock(1_800_000_000_000)
  const wallNow = () => clock.wallMs()
  const provider = Object.assign(new IdentityProvider(), { wallNow, url: 'https://login.example' })
  const lines: object[] = []
  const warn = (_: string, fields: object = {}) => void lines.push(fields)
  const logger = { debug() {}, info() {}, warn, error: warn }
  const place = { id: 'n', listen: '127.0.0.1:0', dataDir: '/', cluster: { n: URL }, segmentBytes: 2 << 20 }
  const timing = { clientHeartbeatMs: HOUR_MS, detachGraceMs: HOUR_MS, sessionLeaseMs: HOUR_MS }
  const config = parseNodeOptions({ ...place, ...timing, tokens: ['master'], issuers: provider.issuers, logger })
  const shared = { clock, wallNow, group: GROUP, random: Math.random }
  const files = { files: new MemoryFiles(), openStore: async () => new MemoryStore() }
  const own = { nodeId: 'n', alone: true, generateIncarnation: () => 'n' }
  const storage = await clock.passUntil(openStorage({ ...shared, ...place, ...files, ...own }))
  const limits = { bufferBytesMax: 1 << 20, handshakeTimeoutMs: HOUR_MS, pingIntervalMs: HOUR_MS }
  const peers = {
    cluster: 'c',
    secret: 's',
    self: selfOf(storage.identity, undefined, () => core.machineUpgrade.versions),
    dial() {},
  }
  const core = new NodeCore({
    ...shared,
    config,
    storage,
    recovered: undefined,
    mesh: new Mesh({ ...shared, ...limits, ...peers, logger }),
    generateClusterId: () => 'c',
    generateNonce: () => 1,
    fetchDocument: async (url) => provider.document(url),
    onFailed: (failure) => void Promise.reject(failure),
  })
  onTestFinished(() => clock.stop())
  core.start()
  await clock.passUntil(core.readiness.ready())
  clock.startWall()
  const connect = (
    options: Partial<ConnectOptions>,
    transport: Credentials = {},
    wrap = (open: OpenSocket) => open,
  ) => {
    const sockets = inProcessSockets({ adopt: (socket) => core.gateway.adopt(socket, transport) }, clock.defer)
    return connectWith(wrap(sockets), { servers: URL, logger: false, reconnect: false, ...options }, clock)
  }
  const root = await connect({ token: 'master' })
  /** The sessions other than that of `root`. */
  const sessions = () => [...core.gateway.allSessions()].filter(({ user }) => user.kind === 'user')
  return { clock, config, provider, core, root, connect, sessions, lines }
}
