/**
 * `npm run docs:api`: generates the API reference in docs/api/. With `--check` it writes nothing, and fails if the
 * committed files are out of date or a public member has no doc comment.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import ts from 'typescript'
import { readDeclarations } from './declarations.ts'
import { renderPages, splitOff, undocumented } from './markdown.ts'

const entryPoints = [
  { title: 'meshmq', source: 'client/index.ts', summary: 'The client SDK, for Node.js and browsers.' },
  { title: 'meshmq/node', source: 'node/index.ts', summary: 'Embedded nodes, all node options, backup and repair.' },
  { title: 'meshmq/testing', source: 'node/testing/index.ts', summary: 'An in-memory broker for unit tests.' },
  { title: 'meshmq/opentelemetry', source: 'client/opentelemetry.ts', summary: 'Spans and metrics for clients.' },
]

const { values } = parseArgs({ options: { check: { type: 'boolean' } } })
const root = path.join(import.meta.dirname, '../..')
const folder = path.join(root, 'docs/api')
const { config } = ts.readConfigFile(path.join(root, 'tsconfig.json'), ts.sys.readFile)
const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, root)
const declarations = readDeclarations(
  entryPoints.map(({ source }) => path.join(root, source)),
  options,
)
const [client, ...rest] = entryPoints.map((entry, i) => ({
  ...entry,
  file: `${path.basename(entry.title)}.md`,
  declarations: declarations[i]!,
}))
const { own, others } = splitOff('Admin', client!.declarations)
const files = renderPages([
  { ...client!, declarations: others },
  {
    ...client!,
    heading: 'Administration',
    file: 'admin.md',
    summary: '`client.admin`, and the types that only its calls use.',
    declarations: own,
  },
  ...rest,
])

const missing = undocumented(declarations.flat())
for (const name of missing) console.error(`${name} has no doc comment`)
if (values.check) {
  if (missing.length > 0) process.exitCode = 1
  const committed = existsSync(folder) ? readdirSync(folder) : []
  for (const file of new Set([...files.keys(), ...committed])) {
    if (committed.includes(file) && readFileSync(path.join(folder, file), 'utf8') === files.get(file)) continue
    console.error(`docs/api/${file} is out of date: run \`npm run docs:api\``)
    process.exitCode = 1
  }
} else {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder)
  for (const [file, text] of files) writeFileSync(path.join(folder, file), text)
}
