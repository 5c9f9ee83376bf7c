/**
 * Defines which folders may import which others. The table shows the whole architecture: an area may import only the
 * areas in its row, and only through their index file if they have one. A package may be imported only where its row
 * says so, and there are no import cycles.
 */
import ts from 'typescript'
import { type Import, importsOf, isIn, isProduct, type Source, type Sources } from './sources.ts'

interface Area {
  readonly name: string
  /** A file belongs to the area with the longest match. */
  readonly folder: string
  /** Each subfolder is a separate area with these rules, and may not import the others. */
  readonly isPerSubfolder?: boolean
  /** Names of the areas that its files may import, besides itself. */
  readonly may: readonly string[]
  /**
   * Its subfolders and files, lowest first: each may import only those before it. `.` stands for everything that
   * is not listed. The longest match decides. `+` joins places that are one layer.
   */
  readonly layers?: readonly string[]
  /** A subfolder in `layers` → the only other layer that may import it. */
  readonly onlyImporter?: Readonly<Record<string, string>>
  /** Package → the files and folders of this area that may import it. `node` stands for Node's built-ins. */
  readonly packages?: Readonly<Record<string, readonly string[]>>
  /** A single file of another area → the files and folders of this area that may import it, as an exception. */
  readonly files?: Readonly<Record<string, readonly string[]>>
  /** The only file of the area that other product files may import, if there is one. */
  readonly index?: string
}

const words = (text: string): string[] => text.split(' ')

/** A folder of `node/`. All of them may import the folders in `foundation`. */
function nodeArea(name: string, may: string, rest: Partial<Area> = {}): Area {
  const foundation = words('raft wire base logging auth config')
  return { name, folder: `node/${name}`, may: [...foundation, ...words(may).filter(Boolean)], ...rest }
}

/** An adapter is a client of the node: it knows neither the node's parts nor another adapter. */
const adapterArea: Area = {
  name: 'adapter',
  folder: 'node/adapters',
  may: words('wire base logging auth config adapter-shared'),
  files: { 'client/index.ts': ['node'], 'client/raw/index.ts': ['node'] },
  packages: { node: ['node'] },
}

/** Lower areas come first: an area may import only those above it in this list. */
export const areas: readonly Area[] = [
  { name: 'raft', folder: 'raft', may: [], layers: words('base state roles .'), index: 'raft/index.ts' },
  {
    name: 'wire',
    folder: 'wire',
    may: [],
    layers: words('. collections model redis values message frames frameworks'),
    packages: { msgpackr: ['wire/values/msgpack.ts'] },
  },
  // The client for Node and the nodes read and write their WebSockets in the same way.
  { name: 'ws', folder: 'client/ws', may: ['wire'], packages: { node: ['client/ws'], ws: ['client/ws'] } },
  {
    name: 'client',
    folder: 'client',
    may: words('wire ws'),
    layers: words(
      'tracing base connection message publish consume subscribe request session.ts queue stream schedule admin client.ts link . raw',
    ),
    packages: {
      ws: ['client/connection/ws-socket.ts'],
      node: ['client/connection/ws-socket.ts'],
      nanoid: ['client'],
      '@opentelemetry/api': ['client/tracing/metrics.ts', 'client/opentelemetry.ts'],
    },
  },
  {
    // It runs in browsers. Only the build and its own files know it.
    name: 'dashboard',
    folder: 'dashboard',
    may: words('wire client'),
    packages: {
      preact: ['dashboard'],
      uplot: ['dashboard/parts/chart.tsx'],
      nanoid: ['dashboard/parts/login-fields.tsx'],
    },
  },
  {
    name: 'base',
    folder: 'node/base',
    may: words('raft wire'),
    packages: { node: ['node/base'], '@node-rs/crc32': ['node/base/checksum.ts'] },
  },
  {
    name: 'logging',
    folder: 'node/logging',
    may: words('raft wire'),
    packages: { node: ['node/logging/log-output.ts'], pino: ['node/logging/standard-logger.ts'] },
  },
  {
    name: 'redis-keyspace',
    folder: 'node/redis-keyspace',
    may: ['wire'],
    layers: words('base values keyspace.ts lua commands .'),
    packages: {
      node: ['node/redis-keyspace/base', 'node/redis-keyspace/values/message.ts', 'node/redis-keyspace/lua'],
      'sorted-btree': ['node/redis-keyspace/values'],
    },
  },
  {
    name: 'machine',
    folder: 'node/machine',
    may: ['wire', 'redis-keyspace'],
    layers: [
      // Flows have one folder, whose files belong to several layers.
      // The directory of a store counts the keys with which workers register.
      ...words('base redis/frameworks/keys.ts entry backlog stream matchers state+flows/table.ts routing'),
      'delivery+flows/child-results.ts+flows/tracking.ts+flows/returns.ts',
      ...words('lifecycle+flows/parents.ts queries+flows/query.ts checkpoint+flows/checkpoint.ts'),
      ...words('commands+flows/resume.ts kafka redis sqs protocols.ts'),
      // These files combine the core's rows with those of the protocols.
      ...words('queries/consumer-groups.ts commands/table.ts checkpoint/sections.ts'),
      ...words('checkpoint/checkpoint.ts checkpoint/reader.ts checkpoint/state-hash.ts apply+flows/apply.ts .'),
    ],
    onlyImporter: { kafka: 'protocols.ts', redis: 'protocols.ts', sqs: 'protocols.ts' },
    index: 'node/machine/index.ts',
  },
  {
    name: 'config',
    folder: 'node/config',
    may: words('wire logging'),
    packages: { node: ['node/config'], zod: ['node/config'] },
  },
  {
    name: 'auth',
    folder: 'node/auth',
    may: words('raft wire base logging config'),
    packages: { node: ['node/auth'], jose: ['node/auth'] },
  },
  {
    name: 'record-batches',
    folder: 'node/record-batches',
    may: ['wire'],
    packages: Object.fromEntries(words('node lz4-napi snappyjs').map((name) => [name, ['node/record-batches']])),
  },
  nodeArea('storage', '', { packages: { node: ['node'], level: ['node'] } }),
  nodeArea('net', 'ws', { packages: { node: ['node'], ws: ['node/net/frame-socket.ts'] } }),
  nodeArea('peers', 'ws net', {
    packages: {
      node: ['node/peers/handshake.ts', 'node/peers/peer-sockets.ts'],
      ws: ['node/peers/peer-clocks.ts', 'node/peers/peer-sockets.ts'],
    },
  }),
  nodeArea('disk', 'peers'),
  nodeArea('replica', 'machine record-batches storage peers disk', {
    packages: { croner: ['node/replica/cron-times.ts'] },
  }),
  nodeArea('journal', 'machine storage replica'),
  nodeArea('memory', 'machine replica', {
    packages: { node: ['node/memory/process-heap.ts', 'node/memory/idle-collection.ts'] },
  }),
  nodeArea('members', 'peers replica'),
  nodeArea('checkpointing', 'machine storage peers replica'),
  nodeArea('streams', 'machine record-batches storage peers replica checkpointing', {
    packages: { node: ['node/streams/page.ts', 'node/streams/cleaning'] },
  }),
  nodeArea('bucket', 'machine storage peers streams', {
    packages: { node: ['node/bucket'], aws4: ['node/bucket/s3'], 'lz4-napi': ['node/bucket/object-format.ts'] },
  }),
  nodeArea('gateway', 'ws redis-keyspace machine record-batches net replica journal memory streams', {
    packages: { zod: ['node'] },
  }),
  nodeArea('admin', 'machine members', {
    packages: { node: ['node'], 'prom-client': ['node'], zod: ['node/admin/cluster.ts'] },
    index: 'node/admin/index.ts',
  }),
  nodeArea('backup', 'machine storage memory gateway checkpointing streams', { packages: { node: ['node'] } }),
  nodeArea('requests', 'ws machine peers replica gateway', { packages: { node: ['node/requests/nonces.ts'] } }),
  nodeArea(
    'core',
    'machine storage peers disk replica journal memory members gateway checkpointing streams bucket admin backup requests',
  ),
  nodeArea('listeners', 'ws client net peers gateway admin', { packages: { node: ['node'], ws: ['node'] } }),
  nodeArea('adapter-shared', 'net listeners', {
    folder: 'node/adapters/shared',
    files: { 'client/index.ts': ['node'], 'client/raw/index.ts': ['node/adapters/shared/host.ts'] },
    packages: { node: ['node'] },
  }),
  nodeArea('calls', 'admin adapter-shared', {
    files: { 'client/index.ts': ['node'], 'client/raw/index.ts': ['node'] },
    packages: { node: ['node'] },
  }),
  { ...adapterArea, isPerSubfolder: true },
  // An adapter needs a row of its own only for layers or packages.
  {
    ...adapterArea,
    folder: 'node/adapters/amqp',
    layers: words(
      'codec errors.ts virtual-host.ts request-memory.ts channel-context.ts mapping methods definitions . management',
    ),
    packages: { node: ['node'], zod: ['node/adapters/amqp/definitions', 'node/adapters/amqp/management/call.ts'] },
  },
  {
    ...adapterArea,
    folder: 'node/adapters/kafka',
    may: [...adapterArea.may, 'record-batches'],
    layers: words(
      'codec errors.ts acl-operations.ts options.ts repeats.ts slices.ts brokers.ts batch-sender.ts request-context.ts stand-ins.ts reporting.ts records topics partitions groups acls .',
    ),
    packages: { node: ['node'], '@node-rs/crc32': ['node/adapters/kafka/records'] },
  },
  {
    ...adapterArea,
    folder: 'node/adapters/sqs',
    layers: words(
      'codec errors.ts options.ts operation.ts identity.ts subscription-identity.ts batch.ts queues messages topics .',
    ),
    packages: { node: ['node'], zod: ['node/adapters/sqs'] },
  },
  { ...adapterArea, folder: 'node/adapters/redis', may: [...adapterArea.may, 'redis-keyspace'] },
  { name: 'adapter-options', folder: 'node/adapters/options.ts', may: words('config adapter') },
  { name: 'adapter-list', folder: 'node/adapters/list.ts', may: words('adapter-shared adapter adapter-options') },
  nodeArea('offline', 'storage memory checkpointing backup core', { packages: { node: ['node'] } }),
  // Users' tests import this. Nothing else in the product may.
  nodeArea('testing', 'client storage peers gateway checkpointing requests core listeners', {
    packages: { node: ['node'] },
    index: 'node/testing/index.ts',
  }),
  nodeArea(
    'server',
    'ws client storage net peers disk replica memory members gateway checkpointing admin backup requests core listeners offline ' +
      'bucket redis-keyspace calls adapter-shared adapter-options adapter-list',
    {
      folder: 'node',
      packages: { node: ['node'], nanoid: ['node/server.ts'] },
      // The management API's changes use the AMQP adapter's conversions, even if its port is not open.
      files: { 'node/adapters/amqp/management/api.ts': ['node/server.ts'] },
      index: 'node/index.ts',
    },
  ),
  {
    // The nodes are a black box here: jepsen-lite only uses the SDK, startNode, the CLI, HTTP and the adapters' protocols.
    name: 'jepsen-lite',
    folder: 'jepsen-lite',
    may: ['client'],
    // Its client for Kafka's protocol encodes requests with the adapter's codec.
    files: {
      'node/cli/io/config-file.ts': ['jepsen-lite/cli.ts'],
      'node/base/shell-word.ts': ['jepsen-lite/report/command.ts'],
      'wire/counted.ts': ['jepsen-lite/report'],
      'node/index.ts': ['jepsen-lite/hosts/host.ts'],
      ...Object.fromEntries(
        [
          'node/record-batches/bytes.ts',
          'node/record-batches/compression.ts',
          ...words('bytes frames messages specification structures types').map(
            (name) => `node/adapters/kafka/codec/${name}.ts`,
          ),
        ].map((file) => [file, ['jepsen-lite/workloads/kafka/wire-client.ts']]),
      ),
    },
    packages: {
      node: ['jepsen-lite'],
      '@node-rs/crc32': ['jepsen-lite/workloads/kafka/wire-client.ts'],
      commander: ['jepsen-lite/cli.ts', 'jepsen-lite/selftest/main.ts'],
      amqplib: ['jepsen-lite/workloads/amqp/session.ts', 'jepsen-lite/workloads/amqp/rpc.ts'],
      ioredis: ['jepsen-lite/workloads/redis/connections.ts', 'jepsen-lite/workloads/redis/bullmq.ts'],
      bullmq: ['jepsen-lite/workloads/redis/bullmq.ts'],
    },
    index: 'jepsen-lite/index.ts',
  },
  {
    name: 'cli',
    folder: 'node/cli',
    may: words('wire client base logging auth config admin adapter-list server jepsen-lite'),
    // `start` passes its list of adapters to the node, which the public `startNode` does not allow.
    files: {
      'node/server.ts': ['node/cli/local/start.ts'],
      'node/adapters/shared/adapter.ts': ['node/cli/local'],
      'node/memory/heap-watch.ts': ['node/cli/process'],
      'node/memory/process-heap.ts': ['node/cli/process'],
      'node/memory/idle-collection.ts': ['node/cli/process'],
      'node/adapters/amqp/definitions/translate.ts': ['node/cli/queues/definitions.ts'],
      'node/redis-keyspace/base/glob.ts': ['node/cli/migrate'],
      'node/redis-keyspace/base/names.ts': ['node/cli/migrate'],
      'node/backup/peek.ts': ['node/cli/cluster/backup.ts'],
      'node/bucket/s3/client.ts': ['node/cli/cluster/backup-s3.ts'],
    },
    layers: words('io process connect messages queues cluster migrate local .'),
    packages: {
      node: ['node'],
      commander: ['node'],
      'jsonc-parser': ['node/cli/io/json-file.ts'],
      'string-width': ['node/cli/io/text-width.ts'],
      '@peculiar/x509': ['node/cli/local/make-certificates.ts'],
      'reflect-metadata': ['node/cli/local/make-certificates.ts'],
    },
  },
]

/** The most source files that a folder of the product may hold, without those of its subfolders. */
export const FOLDER_FILES_MAX = 25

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
  return [...problems, ...checkMissing(sources), ...checkCycles(sources), ...checkLazyAdapters(sources)]
}

/** Returns one line for each folder of the product that should be split. */
export function checkFolderSizes(sources: Sources): string[] {
  const counts = new Map<string, number>()
  for (const file of [...sources.keys()].filter(isProduct)) {
    const folder = file.slice(0, file.lastIndexOf('/'))
    counts.set(folder, (counts.get(folder) ?? 0) + 1)
  }
  return [...counts]
    .filter(([, count]) => count > FOLDER_FILES_MAX)
    .map(([folder, count]) => `${folder}: ${count} files`)
}

function areaOf(file: string, table: readonly Area[]): Area | undefined {
  const area = table.filter(({ folder }) => isIn(file, folder)).sort((a, b) => b.folder.length - a.folder.length)[0]
  if (!area?.isPerSubfolder) return area
  return { ...area, folder: file.split('/', area.folder.split('/').length + 1).join('/') }
}

/** The command line loads the list of adapters and their definitions at every start, so these may load nothing else. */
function checkLazyAdapters(sources: Sources): string[] {
  const isEager = (file: string) => /^node\/adapters\/(list|[^/]+\/definition)\.ts$/.test(file)
  return [...sources.values()]
    .filter(({ path }) => isEager(path))
    .flatMap(({ path, tree }) => {
      const loaded = tree.statements.filter(ts.isImportDeclaration).filter((each) => !each.importClause?.isTypeOnly)
      return loaded
        .map(({ moduleSpecifier }) => (moduleSpecifier as ts.StringLiteral).text)
        .filter((specifier) => !specifier.endsWith('/definition.ts'))
        .map((specifier) => `${path} imports ${specifier}: import it in \`load\`, or import only its types`)
    })
}

function fileProblem(source: Source, file: string, table: readonly Area[]): string | undefined {
  const from = areaOf(source.path, table)
  const to = areaOf(file, table)
  if (from === undefined) return 'the importing file is in no area of the table'
  if (to === undefined) return 'no area of the table holds that file'
  if (from.folder === to.folder) return layerProblem(from, source.path, file)
  if (from.files?.[file]?.some((place) => isIn(source.path, place))) return undefined
  if (from.name === to.name) return `${from.folder} may not import ${to.folder}`
  if (!from.may.includes(to.name)) return `${from.name} may not import ${to.name}`
  if (to.index !== undefined && file !== to.index) return `${to.name} is imported only through ${to.index}`
  return undefined
}

function layerProblem({ folder, layers = [], onlyImporter = {} }: Area, importer: string, imported: string) {
  const places = layers.flatMap((layer) => layer.split('+').map((place) => ({ layer, place })))
  places.sort((a, b) => b.place.length - a.place.length)
  const layerOf = (file: string) => places.find(({ place }) => isIn(file, `${folder}/${place}`))?.layer ?? '.'
  const [from, to] = [layerOf(importer), layerOf(imported)]
  if (from !== to && from !== (onlyImporter[to] ?? from)) {
    return `only ${folder}/${onlyImporter[to]} may import ${folder}/${to}`
  }
  return layers.indexOf(to) > layers.indexOf(from) ? `${folder}/${to} is above ${folder}/${from}` : undefined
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

const OBJECTS = 'node/machine/state/objects'

/**
 * Finds import cycles, also of types, since a cycle of types is one design in two files. Each cycle is reported once.
 * The machine's objects are an exception: a queue has consumers, and each of them has its queue.
 */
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
    for (const { file: imported } of importsOf(source)) {
      if (imported !== undefined && !(isIn(file, OBJECTS) && isIn(imported, OBJECTS))) visit(imported)
    }
    trail.pop()
    done.add(file)
  }
  for (const file of sources.keys()) visit(file)
  return problems
}
