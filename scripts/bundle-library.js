/**
 * Bundles the package's entry points for Node, because loading a thousand small modules would cost every service and
 * every test file more than a second. The entry points share their chunks, so each class exists once.
 *
 * Users bundle the SDK again, also to CommonJS. So its chunks must have neither `import.meta` nor a `require` of their own.
 */
import { readFile } from 'node:fs/promises'
import { isBuiltin } from 'node:module'
import path from 'node:path'
import { build } from 'esbuild'
import { external } from './bundle-command.js'
import { addNotices } from './bundle-notices.js'
import './lua/generate.js'

const root = path.resolve(import.meta.dirname, '..')
export const entryPoints = {
  index: 'client/index.ts',
  opentelemetry: 'client/opentelemetry.ts',
  node: 'node/index.ts',
  testing: 'node/testing/index.ts',
}

/** Writes the bundle into a folder of the package. */
export async function bundleLibrary(folder) {
  const { metafile } = await build({
    absWorkingDir: root,
    // No program imports the thread of an embedded node. node/thread/spawn.ts finds it by this name.
    entryPoints: { ...entryPoints, thread: 'node/thread/worker.ts' },
    outdir: folder,
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    // The SDK's chunks contain no other package, so that a user's bundle needs no license notice from this one.
    external: [...external, 'nanoid'],
    plugins: [requireBuiltins, keepOpenTelemetry, keepClassNames],
    sourcemap: 'linked',
    sourcesContent: false,
    legalComments: 'inline',
    metafile: true,
    logLevel: 'warning',
  })
  addNotices(path.join(folder, 'node.js'), metafile)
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
      const isPublic = /^(client|node.testing)\b/.test(path.relative(root, file))
      const source = await readFile(file, 'utf8')
      const statements = Array.from(source.matchAll(/^(?:export )?(?:abstract )?class (\w+)/gm), ([, name]) => name)
        .filter((name) => isPublic || name.endsWith('Error'))
        .map((name) => `if (${name}.name !== '${name}') Object.defineProperty(${name}, 'name', { value: '${name}' })`)
      return { contents: [source, ...statements].join('\n'), loader: 'ts' }
    })
  },
}
