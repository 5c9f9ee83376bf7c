/**
 * Builds the manual's site in data/site/dist, and checks its links.
 *
 *     npm run docs [-- --base /PATH/] [-- --serve]
 *
 * VitePress is installed in data/site, from the package.json beside this file. It builds from a copy of the pages there.
 */
import { execSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { configAt } from './config.ts'
import { checkSiteLinks } from './links.ts'
import { isAsset, linkedFiles, listPages, markdownOf, read, root, sitePathOf } from './pages.ts'
import { BUILT_SITE, serveSite } from './serve.ts'

const PORT = 4173

const folder = path.dirname(BUILT_SITE)
const { values } = parseArgs({ options: { base: { type: 'string', default: '/' }, serve: { type: 'boolean' } } })
const base = path.posix.join('/', values.base, '/')

// This fails at once if a page is missing from the sidebar.
configAt(base)
install()
copySources()
run('node node_modules/vitepress/bin/vitepress.js build')
const problems = checkSiteLinks(builtFiles())
if (problems.length > 0) {
  console.error(problems.join('\n'))
  process.exitCode = 1
} else if (values.serve) {
  await serveSite(PORT, base)
  console.log(`The site is at http://127.0.0.1:${PORT}${base}. Ctrl-C stops it.`)
} else console.log('The site is in data/site/dist. With `npm run docs -- --serve` you can read it here.')

function install(): void {
  const files = ['.npmrc', 'scripts/site/package.json', 'scripts/site/package-lock.json']
  const wanted = files.map(read).join('')
  const installed = path.join(folder, 'node_modules/.installed')
  if (existsSync(installed) && readFileSync(installed, 'utf8') === wanted) return
  for (const file of files) write(path.basename(file), read(file))
  run('npm ci --include=dev --no-audit --no-fund')
  writeFileSync(installed, wanted)
}

function copySources(): void {
  rmSync(path.join(folder, 'pages'), { recursive: true, force: true })
  const pages = listPages()
  // The check of the built site reports a link to a file that does not exist.
  const linked = pages.flatMap((page) => linkedFiles(page)).filter((file) => existsSync(path.join(root, file)))
  for (const file of new Set([...pages, ...linked])) {
    if (!isAsset(file)) write(`pages/${sitePathOf(file)}`, markdownOf(file))
    // Vite looks for an image beside its page, and serves only the folder `public` to links.
    else for (const to of ['pages', 'pages/public']) cpSync(path.join(root, file), path.join(folder, to, file))
  }
  write('pages/public/icon.svg', read('dashboard/icon.svg'))
  // With `new URL`, Node.js loads the configuration itself, and Vite does not bundle it.
  const config = `await import(new URL(${JSON.stringify(import.meta.resolve('./config.ts'))}))`
  write('.vitepress/config.js', `export default (${config}).configAt(${JSON.stringify(base)})\n`)
  // Vite would otherwise use the project's tsconfig.json.
  write('tsconfig.json', '{}\n')
}

function builtFiles(): Map<string, string> {
  const files = readdirSync(BUILT_SITE, { recursive: true, encoding: 'utf8' }).map((file): [string, string] => [
    base + file.replaceAll(path.sep, '/'),
    file.endsWith('.html') ? readFileSync(path.join(BUILT_SITE, file), 'utf8') : '',
  ])
  return new Map(files)
}

function write(file: string, text: string): void {
  mkdirSync(path.dirname(path.join(folder, file)), { recursive: true })
  writeFileSync(path.join(folder, file), text)
}

function run(command: string): void {
  execSync(command, { cwd: folder, stdio: 'inherit' })
}
