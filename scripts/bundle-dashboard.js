/**
 * Bundles the dashboard: one script and one stylesheet, whose names hold a hash of their contents, and the page that
 * loads them. node/admin/dashboard.ts serves them.
 */
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { build } from 'esbuild'
import { addNotices } from './bundle-notices.js'

const root = path.resolve(import.meta.dirname, '..')

/** Writes the files into a folder of the package. */
export async function bundleDashboard(folder) {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: { dashboard: 'dashboard/main.tsx', style: 'dashboard/style.css' },
    outdir: folder,
    entryNames: '[name]-[hash]',
    bundle: true,
    minify: true,
    platform: 'browser',
    format: 'esm',
    target: 'es2022',
    // The page's content security policy forbids `eval`.
    alias: { msgpackr: 'msgpackr/index-no-eval' },
    legalComments: 'inline',
    metafile: true,
    logLevel: 'warning',
  })
  const names = Object.keys(metafile.outputs).map((file) => path.basename(file))
  const script = names.find((name) => name.endsWith('.js'))
  addNotices(path.join(folder, script), metafile)
  const page = readFileSync(path.join(root, 'dashboard/index.html'), 'utf8')
    .replace('dashboard.js', script)
    .replace(
      'style.css',
      names.find((name) => name.endsWith('.css')),
    )
  mkdirSync(folder, { recursive: true })
  writeFileSync(path.join(folder, 'index.html'), page)
  copyFileSync(path.join(root, 'dashboard/icon.svg'), path.join(folder, 'icon.svg'))
  const bytes = Object.values(metafile.outputs).reduce((sum, output) => sum + output.bytes, 0)
  console.log(`dist/dashboard  ${(bytes / 1024).toFixed(1)} KiB`)
}
