/**
 * Bundles all that runs on Node, because loading a thousand small modules would cost every command, service and test file
 * more than a second. The entry points share their chunks, so the package has the server once, and each class exists once.
 * The bundle has source maps, so that stack traces name the files of the repository.
 *
 * Users bundle the SDK again, also to CommonJS. So its chunks must have neither `import.meta` nor a `require` of their own.
 */
import { chmodSync, readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { isBuiltin } from 'node:module'
import path from 'node:path'
import { bundle, packagesIn } from './bundle-notices.js'
import './lua/generate.js'

const root = path.resolve(import.meta.dirname, '..')
/**
 * Only these are not bundled. `ws` reads bytes from the network before any login, so its fixes must reach users by
 * `npm update`. The others have native parts, which Node must find in their own folders.
 */
const dependencies = Object.keys(JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8')).dependencies)
/** The users of `meshmq chaos` install these for the workloads that need them. */
const WORKLOAD_CLIENTS = ['amqplib', 'bullmq', 'ioredis']
/** The only packages that all commands load. Others belong behind an `import()`, since a command should start at once. */
const LOADED_ALWAYS = ['commander', 'msgpackr']

const SDK = 'client/index.ts'
export const libraries = {
  'lib/index': SDK,
  'lib/opentelemetry': 'client/opentelemetry.ts',
  'lib/node': 'node/index.ts',
  'lib/testing': 'node/testing/index.ts',
}
const COMMAND = 'node/cli/main.ts'
const PROGRAM = 'node/cli/program.ts'
/** No program imports the thread of an embedded node. node/thread/spawn.ts finds it by its name in the bundle. */
const THREAD = 'node/thread/worker.ts'
/** `meshmq chaos` loads these into other processes. jepsen-lite/own-files.ts finds them by their names. */
const CHAOS = ['application/probe', 'files/shim', 'hosts/host', 'workers/worker', 'workloads/index']

/** Writes bin/ and lib/ into a folder of the package. Resolves with the path of the command. */
export async function bundleForNode(dist) {
  const metafile = await bundle({
    entryPoints: {
      ...libraries,
      'bin/meshmq': COMMAND,
      'lib/thread': THREAD,
      ...Object.fromEntries(CHAOS.map((name) => [`lib/chaos/${name}`, `jepsen-lite/${name}.ts`])),
    },
    outdir: dist,
    splitting: true,
    chunkNames: 'lib/[name]-[hash]',
    platform: 'node',
    target: 'node26',
    external: [...dependencies, ...WORKLOAD_CLIENTS],
    // The package's `main` is a UMD module, whose calls of `require` esbuild cannot follow.
    alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' },
    plugins: [fewChunks, requireBuiltins, keepOpenTelemetry, keepClassNames],
    sourcemap: 'linked',
    sourcesContent: false,
  })
  checkEagerImports(metafile)
  const command = path.join(dist, 'bin/meshmq.js')
  // npm links `bin` files as they are.
  chmodSync(command, 0o755)
  return command
}

/** Throws if every command would load a package that only some need. */
function checkEagerImports({ outputs }) {
  const loaded = new Set(Object.keys(outputs).filter((file) => outputs[file].entryPoint === PROGRAM))
  const packages = new Set()
  for (const file of loaded) {
    for (const folder of packagesIn(outputs[file])) packages.add(folder.split('node_modules/').at(-1))
    for (const { path: imported, kind } of outputs[file].imports) {
      if (kind !== 'import-statement' || isBuiltin(imported)) continue
      if (imported in outputs) loaded.add(imported)
      else packages.add(imported)
    }
  }
  if (packages.symmetricDifference(new Set(LOADED_ALWAYS)).size > 0)
    throw new Error(`every command would load ${[...packages].join(', ')}, and not just ${LOADED_ALWAYS.join(', ')}`)
}

/**
 * esbuild makes a chunk for each set of entry points that share code, and takes the target of each `import()` for an entry
 * point. That would cut the SDK and the command line into dozens of files, which take longer to load. So each such target
 * also imports the whole command line if that loads it, and the whole SDK unless it is a part of the command line.
 */
const fewChunks = {
  name: 'few chunks',
  setup({ onResolve, onLoad }) {
    const isCommand = (file) => file.startsWith('node/cli/')
    onResolve({ filter: /\.ts$/ }, ({ path: name, kind, importer, resolveDir }) => {
      if (kind !== 'dynamic-import') return undefined
      const [from, target] = [importer, path.resolve(resolveDir, name)].map(sourceOf)
      if (from === COMMAND || target === THREAD) return undefined
      return { path: target, namespace: isCommand(from) ? 'from-command' : 'from-library' }
    })
    for (const namespace of ['from-command', 'from-library']) {
      onLoad({ filter: /./, namespace }, ({ path: target }) => {
        const others = [namespace === 'from-command' && PROGRAM, !isCommand(target) && SDK].filter(Boolean)
        const lines = [...others.map((file) => `export {} from './${file}'`), `export * from './${target}'`]
        return { contents: lines.join('\n'), resolveDir: root }
      })
    }
  },
}

function sourceOf(file) {
  return path.relative(root, file).replaceAll('\\', '/')
}

/** Packages in CommonJS call `require` for Node's own modules, and an ES module has no such function. */
const requireBuiltins = {
  name: 'require built-in modules',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^[a-z]/ }, ({ path: name, kind }) =>
      kind === 'require-call' && isBuiltin(name) ? { path: name, namespace: 'builtin' } : undefined,
    )
    onLoad({ filter: /./, namespace: 'builtin' }, ({ path: name }) => ({
      contents: `module.exports = process.getBuiltinModule('${name}')`,
    }))
  },
}

/** `meshmq/opentelemetry` must use the application's copy of the API. The one that prom-client requires is bundled. */
const keepOpenTelemetry = {
  name: "keep the application's OpenTelemetry",
  setup({ onResolve }) {
    onResolve({ filter: /^@opentelemetry\/api$/ }, ({ kind }) =>
      kind === 'import-statement' ? { external: true } : undefined,
    )
  },
}

/**
 * esbuild renames classes, but programs and their logs read `constructor.name`. Its option `keepNames` would also set the
 * name of each closure whenever one is created. So this sets only the names of the classes that a program can see.
 */
const keepClassNames = {
  name: 'keep the names of classes',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, async ({ path: file }) => {
      const isPublic = /^(client|node\/testing)\b/.test(sourceOf(file))
      const source = await readFile(file, 'utf8')
      const statements = Array.from(source.matchAll(/^(?:export )?(?:abstract )?class (\w+)/gm), ([, name]) => name)
        .filter((name) => isPublic || name.endsWith('Error'))
        .map((name) => `if (${name}.name !== '${name}') Object.defineProperty(${name}, 'name', { value: '${name}' })`)
      return { contents: [source, ...statements].join('\n'), loader: 'ts' }
    })
  },
}
