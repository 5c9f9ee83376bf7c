/**
 * Converts the bundled libraries (bundle-node.js) to CommonJS, for loaders that cannot `require` an ES module, such
 * as Jest. Node itself never loads this copy: the condition `module-sync` gives its `require` the ES modules.
 *
 * esbuild shares chunks only between ES modules. So each chunk is converted to a file of its own, and each class still
 * exists once.
 */
import path from 'node:path'
import { bundle } from './bundle-notices.js'
import { reachableFiles } from './reachable-files.js'

/** Converts the ES modules in the folder `from`, and writes them into `folder`. */
export async function bundleCommonJs(from, folder) {
  const sdk = reachableFiles(from, ['index.js', 'opentelemetry.js'])
  await convert(from, sdk, folder)
  // The SDK stays readable, since users step into it. The node's chunks are a third smaller without white space.
  const others = reachableFiles(from, ['node.js', 'testing.js']).filter((file) => !sdk.includes(file))
  await convert(from, others, folder, { minifyWhitespace: true, lineLimit: 120 })
}

function convert(from, files, folder, options) {
  return bundle({
    entryPoints: files.map((file) => path.join(from, file)),
    outdir: folder,
    outExtension: { '.js': '.cjs' },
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
    ...options,
  })
}

const keepChunks = {
  name: 'keep the chunks apart',
  setup({ onResolve }) {
    onResolve({ filter: /./ }, ({ path: name, kind }) =>
      kind === 'entry-point' ? undefined : { path: name.replace(/^(\.\/.*)\.js$/, '$1.cjs'), external: true },
    )
  },
}
