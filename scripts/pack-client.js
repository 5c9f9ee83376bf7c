/**
 * Packs `meshmq-client`: the SDK alone, for services that do not run a node. Its files are those of the build of
 * `meshmq`, and its manifest is derived from that package's. Prints the path of the tarball.
 *
 *     --from FOLDER   a built meshmq package (default: the checkout)
 *     --to FOLDER     where the tarball goes (default: the checkout)
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { reachableFiles } from './reachable-files.js'
import { root, succeed } from './run.js'

/** test/tidy/arrows.ts ensures that `client` and `wire` import no other folder. */
const TYPES = ['client', 'wire', 'package.json'].map((name) => `dist/types/${name}`)
const FILES = [
  'dist/browser',
  'dist/client/browser.js',
  'dist/client/index.d.ts',
  'dist/client/opentelemetry.d.ts',
  ...TYPES,
  'LICENSE',
]
const DEPENDENCIES = ['msgpackr', 'ws']
const PEER_DEPENDENCIES = ['@opentelemetry/api']
const ENTRY_POINTS = ['.', './opentelemetry', './package.json']
const INHERITED = ['version', 'license', 'type', 'engines', 'main', 'types', 'sideEffects']

const README = `# meshmq-client

The SDK of the message broker meshmq, without the server and the command line.

\`\`\`js
import { connect } from 'meshmq-client'

const client = await connect('ws://127.0.0.1:7101')
await client.subscribe('orders.*', (message) => console.log(message.body), { queue: 'packing' })
await client.publish('orders.created', { order: 1 })
await client.drain()
await client.close()
\`\`\`

It has the same API as the package \`meshmq\`, which also contains the manual, in its folder \`docs\`.
\`meshmq/node\` and \`meshmq/testing\` are only in that package.
The values and types of both packages mix, so tests can install \`meshmq\` of the same version as a development dependency.
`

const folderOption = { type: 'string', default: root }
const { from, to } = parseArgs({ options: { from: folderOption, to: folderOption } }).values
const staging = mkdtempSync(path.join(os.tmpdir(), 'meshmq-client-'))
try {
  const modules = reachableFiles(from, ['dist/lib/index.js', 'dist/lib/opentelemetry.js'])
  const commonJs = reachableFiles(from, ['dist/cjs/index.cjs', 'dist/cjs/opentelemetry.cjs'])
  for (const file of [...FILES, ...modules, ...modules.map((module) => `${module}.map`), ...commonJs]) {
    cpSync(path.join(from, file), path.join(staging, file), { recursive: true })
  }
  const manifest = clientManifest(JSON.parse(readFileSync(path.join(from, 'package.json'), 'utf8')))
  writeFileSync(path.join(staging, 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`)
  writeFileSync(path.join(staging, 'README.md'), README)
  await succeed('npm', ['pack', '--pack-destination', path.resolve(to)], { cwd: staging })
  console.log(path.resolve(to, `${manifest.name}-${manifest.version}.tgz`))
} finally {
  rmSync(staging, { recursive: true, force: true })
}

function clientManifest(full) {
  return {
    name: 'meshmq-client',
    description: 'The SDK of the message broker meshmq, without the server.',
    ...pick(full, INHERITED),
    typesVersions: { '*': pick(full.typesVersions['*'], ['opentelemetry']) },
    exports: pick(full.exports, ENTRY_POINTS),
    dependencies: pick(full.dependencies, DEPENDENCIES),
    // npm does not install this optional peer. Only `meshmq-client/opentelemetry` needs it.
    peerDependencies: pick(full.peerDependencies, PEER_DEPENDENCIES),
    peerDependenciesMeta: pick(full.peerDependenciesMeta, PEER_DEPENDENCIES),
  }
}

function pick(object, keys) {
  return Object.fromEntries(keys.map((key) => [key, object[key]]))
}
