/**
 * Bundles the command line and the node into a few files, because resolving and reading hundreds of small modules
 * dominates startup. scripts/build.js makes the bundle that the package's `bin` names; the CLI tests bundle
 * the current sources.
 *
 * The bundle has source maps, so that stack traces name the files of the repository.
 */
import path from 'node:path'
import { build } from 'esbuild'
import { addNotices } from './bundle-notices.js'

const root = path.resolve(import.meta.dirname, '..')
/**
 * `ws` reads bytes from the network before any login, so its fixes must reach users by `npm update`. The others have
 * native parts, which Node must find in their own folders.
 */
export const external = ['@node-rs/crc32', 'level', 'lz4-napi', 'msgpackr', 'ws']
/** The only packages that all commands load. Others belong behind an `import()`, since a command should start at once. */
const LOADED_ALWAYS = ['commander', 'msgpackr']

/** Writes the bundle into a folder of the package. Returns the path of its program. */
export async function bundleCommand(folder) {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: { meshmq: 'node/cli/main.ts' },
    outdir: folder,
    bundle: true,
    splitting: true,
    chunkNames: '[name]-[hash]',
    platform: 'node',
    format: 'esm',
    target: 'node26',
    external,
    // The package's `main` is a UMD module, whose calls of `require` esbuild cannot follow.
    alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' },
    plugins: [keepFaultSuite],
    // Packages in CommonJS call `require` for Node's own modules.
    banner: {
      js: "import { createRequire as requireOf } from 'node:module'; const require = requireOf(import.meta.url);",
    },
    sourcemap: 'linked',
    sourcesContent: false,
    legalComments: 'inline',
    metafile: true,
    logLevel: 'warning',
  })
  checkEagerImports(metafile)
  const program = path.join(folder, 'meshmq.js')
  addNotices(program, metafile)
  return program
}

/** The fault-injection suite is not bundled, because it spawns its own files as processes. */
const keepFaultSuite = {
  name: 'keep the fault-injection suite',
  setup({ onResolve }) {
    onResolve({ filter: /\/jepsen-lite\/index\.ts$/ }, () => ({ path: '../jepsen-lite/index.js', external: true }))
  },
}

/** Throws if every command would load a package that only some need. */
function checkEagerImports({ outputs }) {
  const [program] = Object.entries(outputs).find(([, { entryPoint }]) => entryPoint === 'node/cli/program.ts')
  const loaded = new Set([program])
  for (const file of loaded) {
    for (const { path: imported, kind } of outputs[file].imports) {
      if (kind === 'import-statement' && imported in outputs) loaded.add(imported)
    }
  }
  const inputs = [...loaded].flatMap((file) => Object.keys(outputs[file].inputs))
  const packages = new Set(inputs.flatMap((input) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(input)?.[1] ?? []))
  for (const { path: imported, kind } of [...loaded].flatMap((file) => outputs[file].imports)) {
    if (kind === 'import-statement' && external.includes(imported)) packages.add(imported)
  }
  for (const name of LOADED_ALWAYS) packages.delete(name)
  if (packages.size > 0)
    throw new Error(`every command would load ${[...packages].join(', ')}: import it where it is used`)
}
