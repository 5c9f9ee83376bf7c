/**
 * Defines which folders may import which others. The table shows the whole architecture: a folder may import only the
 * areas in its row, and others may import it only through its door. A package may be imported only where its row says
 * so, and there are no import cycles.
 */
import { type Import, importsOf, isIn, isProduct, type Source, type Sources } from './sources.ts'

interface Area {
  readonly name: string
  /** The folders and files of the area. A file belongs to the area with the longest match. */
  readonly holds: readonly string[]
  /** Names of the areas that its files may import, besides itself. */
  readonly may: readonly string[]
  /** Package → the files and folders of this area that may import it. `node` stands for Node's built-ins. */
  readonly packages?: Readonly<Record<string, readonly string[]>>
  /** The only file of the area that other product files may import, if there is one. */
  readonly door?: string
}

/** Lower areas come first: an area may import only those above it in this list. */
export const areas: readonly Area[] = [
  { name: 'raft', holds: ['raft'], may: [], door: 'raft/index.ts' },
  { name: 'wire', holds: ['wire'], may: [], packages: { msgpackr: ['wire/msgpack.ts'] } },
  // The client for Node and the nodes read and write their WebSockets in the same way.
  { name: 'ws', holds: ['client/ws'], may: [], packages: { node: ['client/ws'], ws: ['client/ws'] } },
  {
    name: 'client',
    holds: ['client'],
    may: ['wire', 'ws'],
    packages: {
      ws: ['client/ws-socket.ts'],
      node: ['client/ws-socket.ts'],
      nanoid: ['client'],
      '@opentelemetry/api': ['client/messaging-measures.ts', 'client/opentelemetry.ts'],
    },
  },
  {
    // It runs in browsers. Only the build and its own files know it.
    name: 'dashboard',
    holds: ['dashboard'],
    may: ['client'],
    packages: { preact: ['dashboard'], nanoid: ['dashboard/parts/login-fields.tsx'] },
  },
  { name: 'queue', holds: ['node/queue'], may: ['wire'], door: 'node/queue/index.ts' },
  {
    name: 'basics',
    holds: [
      'node/access.ts',
      'node/address.ts',
      'node/clock.ts',
      'node/cluster-size.ts',
      'node/config.ts',
      'node/logging',
      'node/logins.ts',
      'node/option-names.ts',
      'node/passwords.ts',
      'node/turns.ts',
      'node/version.ts',
    ],
    may: ['raft', 'wire'],
    packages: {
      node: [
        'node/access.ts',
        'node/address.ts',
        'node/clock.ts',
        'node/logging/log-output.ts',
        'node/passwords.ts',
        'node/version.ts',
      ],
      pino: ['node/logging/standard-logger.ts'],
      zod: ['node/config.ts'],
    },
  },
  { name: 'socket', holds: ['node/socket.ts'], may: ['raft', 'ws'], packages: { node: ['node'], ws: ['node'] } },
  { name: 'tls', holds: ['node/tls'], may: ['raft', 'wire', 'basics'], packages: { node: ['node'] } },
  { name: 'storage', holds: ['node/storage'], may: ['raft', 'basics'], packages: { node: ['node'], level: ['node'] } },
  {
    name: 'peers',
    holds: ['node/peers'],
    may: ['raft', 'wire', 'ws', 'basics', 'socket'],
    packages: {
      node: ['node/peers/handshake.ts', 'node/peers/peer-sockets.ts'],
      ws: ['node/peers/peer-clocks.ts', 'node/peers/peer-sockets.ts'],
    },
  },
  {
    name: 'group',
    holds: ['node/group', 'node/space'],
    may: ['raft', 'wire', 'queue', 'basics', 'storage', 'peers'],
  },
  {
    name: 'members',
    holds: ['node/members'],
    may: ['raft', 'wire', 'basics', 'peers', 'group'],
  },
  {
    name: 'checkpointing',
    holds: ['node/checkpointing'],
    may: ['raft', 'wire', 'queue', 'basics', 'storage', 'peers', 'group'],
  },
  {
    name: 'gateway',
    holds: ['node/gateway'],
    may: ['raft', 'wire', 'ws', 'queue', 'basics', 'socket', 'group', 'peers'],
    packages: {
      zod: ['node'],
    },
  },
  {
    name: 'requests',
    holds: ['node/requests'],
    may: ['raft', 'wire', 'ws', 'queue', 'basics', 'peers', 'group', 'gateway'],
    packages: { node: ['node/requests/nonces.ts'] },
  },
  {
    name: 'backup',
    holds: ['node/backup'],
    may: ['raft', 'wire', 'queue', 'basics', 'storage', 'group', 'checkpointing', 'gateway'],
    packages: { node: ['node/backup'] },
  },
  {
    name: 'admin',
    holds: ['node/admin'],
    may: ['raft', 'wire', 'basics', 'members'],
    packages: { node: ['node'], 'prom-client': ['node'], zod: ['node/admin/cluster.ts'] },
    door: 'node/admin/index.ts',
  },
  {
    name: 'amqp',
    holds: ['node/amqp'],
    may: ['raft', 'wire', 'client', 'basics'],
    packages: { node: ['node/amqp'], nanoid: ['node/amqp'] },
  },
  {
    name: 'local-socket',
    holds: ['node/local-socket.ts'],
    may: ['raft', 'client', 'basics', 'socket', 'gateway'],
  },
  {
    name: 'doors',
    holds: ['node/doors'],
    may: ['raft', 'wire', 'client', 'basics', 'socket', 'tls', 'peers', 'gateway', 'admin', 'amqp', 'local-socket'],
    packages: { node: ['node'], ws: ['node'] },
  },
  {
    name: 'core',
    holds: ['node/admission.ts', 'node/core.ts', 'node/core-options.ts', 'node/doubting.ts', 'node/report.ts'],
    may: [
      'raft',
      'wire',
      'queue',
      'basics',
      'socket',
      'storage',
      'peers',
      'group',
      'members',
      'checkpointing',
      'backup',
      'gateway',
      'requests',
      'admin',
    ],
  },
  {
    name: 'server',
    holds: ['node'],
    may: [
      'raft',
      'wire',
      'client',
      'basics',
      'socket',
      'tls',
      'storage',
      'peers',
      'group',
      'members',
      'checkpointing',
      'backup',
      'gateway',
      'requests',
      'admin',
      'amqp',
      'doors',
      'core',
      'local-socket',
    ],
    packages: { node: ['node'], nanoid: ['node/server.ts'] },
    door: 'node/index.ts',
  },
  {
    // Users' tests import this. Nothing else in the product may.
    name: 'testing',
    holds: ['node/testing'],
    may: [
      'raft',
      'wire',
      'client',
      'basics',
      'storage',
      'peers',
      'checkpointing',
      'gateway',
      'requests',
      'core',
      'local-socket',
    ],
    packages: { node: ['node/testing'] },
    door: 'node/testing/index.ts',
  },
  {
    // The nodes are a black box here: jepsen-lite only uses the SDK, the CLI and HTTP.
    name: 'jepsen-lite',
    holds: ['jepsen-lite'],
    may: ['client'],
    packages: {
      node: ['jepsen-lite'],
      commander: ['jepsen-lite/cli.ts', 'jepsen-lite/selftest/main.ts'],
      amqplib: ['jepsen-lite/workloads/amqp-session.ts'],
    },
    door: 'jepsen-lite/index.ts',
  },
  {
    name: 'cli',
    holds: ['node/cli'],
    may: ['wire', 'client', 'basics', 'admin', 'server', 'jepsen-lite'],
    packages: {
      node: ['node'],
      commander: ['node'],
      '@peculiar/x509': ['node/cli/make-certificates.ts'],
      'reflect-metadata': ['node/cli/make-certificates.ts'],
    },
  },
]

/** Returns one line for each violation. */
export function checkArrows(sources: Sources, table: readonly Area[] = areas): string[] {
  const problems: string[] = []
  for (const source of sources.values()) {
    if (!isProduct(source.path)) continue
    for (const each of importsOf(source)) {
      const problem =
        each.file === undefined ? packageProblem(source, each, table) : fileProblem(source, each.file, table)
      if (problem !== undefined) problems.push(`${source.path} imports ${each.specifier}: ${problem}`)
    }
  }
  return [...problems, ...checkMissing(sources), ...checkCycles(sources)]
}

function areaOf(file: string, table: readonly Area[]): Area | undefined {
  let best: Area | undefined
  let length = 0
  for (const area of table) {
    for (const place of area.holds) {
      if (!isIn(file, place) || place.length <= length) continue
      best = area
      length = place.length
    }
  }
  return best
}

function fileProblem(source: Source, file: string, table: readonly Area[]): string | undefined {
  const from = areaOf(source.path, table)
  const to = areaOf(file, table)
  if (from === undefined) return 'the importing file is in no area of the table'
  if (to === undefined) return 'no area of the table holds that file'
  if (from === to) return undefined
  if (!from.may.includes(to.name)) return `${from.name} may not import ${to.name}`
  if (to.door !== undefined && file !== to.door) return `the only door of ${to.name} is ${to.door}`
  return undefined
}

function packageProblem(source: Source, { package: name }: Import, table: readonly Area[]): string | undefined {
  const allowed = areaOf(source.path, table)?.packages?.[name!]
  return allowed?.some((place) => isIn(source.path, place)) ? undefined : `${name} is not for this file`
}

function checkMissing(sources: Sources): string[] {
  const problems: string[] = []
  for (const source of sources.values()) {
    for (const { file, specifier } of importsOf(source)) {
      if (file !== undefined && !sources.has(file)) problems.push(`${source.path} imports ${specifier}: no such file`)
    }
  }
  return problems
}

/** Finds import cycles, also of types, since a cycle of types is one design in two files. Each cycle is reported once. */
export function checkCycles(sources: Sources): string[] {
  const problems: string[] = []
  const done = new Set<string>()
  const trail: string[] = []
  const visit = (file: string): void => {
    const at = trail.indexOf(file)
    if (at >= 0) problems.push(`an import cycle: ${[...trail.slice(at), file].join(' → ')}`)
    const source = sources.get(file)
    if (at >= 0 || done.has(file) || source === undefined) return
    trail.push(file)
    for (const each of importsOf(source)) if (each.file !== undefined) visit(each.file)
    trail.pop()
    done.add(file)
  }
  for (const file of sources.keys()) visit(file)
  return problems
}
