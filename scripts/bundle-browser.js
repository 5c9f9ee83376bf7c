/** Bundles what runs in browsers: the SDK and the dashboard. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { bundle } from './bundle-notices.js'

const root = path.resolve(import.meta.dirname, '..')

/**
 * The SDK only encodes with msgpackr (wire/values/msgpack.ts). But its encoder extends its decoder, so no bundler can drop
 * the decoder, which takes 6 kB and calls `new Function`. A page's content security policy may forbid that. The encoder
 * needs the other exports only for options that the SDK does not set. If it imports a further one, the build fails.
 */
const withoutDecoder = {
  name: "leave out msgpackr's decoder",
  setup({ onLoad }) {
    onLoad({ filter: /[\\/]msgpackr[\\/]unpack\.js$/ }, () => ({
      contents: `
        export class Unpackr { constructor(options) { Object.assign(this, options) } }
        export class C1Type {}
        export const FLOAT32_OPTIONS = {}
        export let mult10, typedArrays, addExtension`,
    }))
  },
}

export const forBrowsers = {
  platform: 'browser',
  target: 'es2022',
  alias: { msgpackr: 'msgpackr/pack' },
  plugins: [withoutDecoder],
}

/**
 * Writes the SDK as one file, for pages without a bundler, and as single modules, of which a bundler takes only those that
 * a page uses. Neither imports a package.
 */
export async function bundleSdk(dist) {
  const outfile = path.join(dist, 'client/browser.js')
  const inputs = Object.keys((await bundle({ ...forBrowsers, entryPoints: ['client/browser.ts'], outfile })).inputs)
  // An import of a built-in is an error here, unless a package's `browser` field replaces it with nothing.
  const blanked = inputs.filter((input) => input.startsWith('(disabled):'))
  if (blanked.length > 0) throw new Error(`the browser bundle imports Node built-ins: ${blanked.join(', ')}`)
  if (/\bnew Function\b|\beval\(/.test(readFileSync(outfile, 'utf8')))
    throw new Error('the browser bundle compiles code from strings')
  const entryPoints = inputs.filter((input) => input.endsWith('.ts'))
  await bundle({
    ...forBrowsers,
    entryPoints,
    outdir: path.join(dist, 'browser'),
    plugins: [withoutDecoder, keepModules],
  })
}

const keepModules = {
  name: 'keep the modules apart',
  setup({ onResolve }) {
    onResolve({ filter: /\.ts$/ }, ({ path: name, kind }) =>
      kind === 'entry-point' ? undefined : { path: name.replace(/ts$/, 'js'), external: true },
    )
  },
}

/**
 * Writes one script and one stylesheet, whose names hold a hash of their contents, and the page that loads them.
 * node/admin/dashboard.ts serves them.
 */
export async function bundleDashboard(folder) {
  const entryPoints = { dashboard: 'dashboard/main.tsx', style: 'dashboard/style.css' }
  const { outputs } = await bundle({
    ...forBrowsers,
    entryPoints,
    outdir: folder,
    entryNames: '[name]-[hash]',
    minify: true,
  })
  const nameOf = (ending) => path.basename(Object.keys(outputs).find((file) => file.endsWith(ending)))
  const page = readFileSync(path.join(root, 'dashboard/index.html'), 'utf8')
  writeFileSync(
    path.join(folder, 'index.html'),
    page.replace('dashboard.js', nameOf('.js')).replace('style.css', nameOf('.css')),
  )
  copyFileSync(path.join(root, 'dashboard/icon.svg'), path.join(folder, 'icon.svg'))
}
