/**
 * Converts the bundled entry points (bundle-library.js) to CommonJS, for loaders that cannot `require` an ES module, such
 * as Jest. Node itself never loads this copy: the condition `module-sync` gives its `require` the ES modules.
 *
 * esbuild shares chunks only between ES modules. So each chunk is converted to a file of its own, and each class still
 * exists once.
 */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { build } from 'esbuild'
import { addNotices } from './bundle-notices.js'
import { reachableFiles } from './reachable-files.js'

const root = path.resolve(import.meta.dirname, '..')
/** This dependency is published only as an ES module, so it is converted too. */
const NANOID = 'nanoid'

/** Converts the ES modules in the folder `from`, and writes them into `folder`. */
export async function bundleCommonJs(from, folder) {
  const files = readdirSync(from).filter((file) => file.endsWith('.js'))
  const sdk = reachableFiles(from, ['index.js', 'opentelemetry.js'])
  const chunk = (file) => ({ in: path.join(from, file), out: path.basename(file, '.js') })
  const { metafile } = await convert([...sdk.map(chunk), { in: NANOID, out: NANOID }], folder)
  addNotices(path.join(folder, `${NANOID}.cjs`), metafile)
  // The SDK stays readable, since users step into it. The node's chunks are a third smaller without white space.
  const others = files.filter((file) => !sdk.includes(file))
  await convert(others.map(chunk), folder, { minifyWhitespace: true, lineLimit: 120 })
}

function convert(entryPoints, folder, options) {
  return build({
    absWorkingDir: root,
    entryPoints,
    outdir: folder,
    outExtension: { '.js': '.cjs' },
    bundle: true,
    platform: 'node',
    format: 'cjs',
    target: 'node26',
    // Jest rejects `import()` unless Node runs with an experimental flag.
    supported: { 'dynamic-import': false },
    // The source passes this only to `createRequire`, which also takes a path.
    define: { 'import.meta.url': '__filename' },
    // ES modules are always strict. This option keeps them so.
    tsconfigRaw: { compilerOptions: { alwaysStrict: true } },
    plugins: [keepChunks],
    legalComments: 'inline',
    metafile: true,
    logLevel: 'warning',
    ...options,
  })
}

const keepChunks = {
  name: 'keep the chunks apart',
  setup({ onResolve }) {
    onResolve({ filter: /./ }, ({ path: name, kind, importer }) => {
      if (kind === 'entry-point' || path.basename(path.dirname(importer)) === NANOID) return undefined
      return { path: name === NANOID ? `./${NANOID}.cjs` : name.replace(/^(\.\/.*)\.js$/, '$1.cjs'), external: true }
    })
  },
}
