/**
 * Runs every example of the guide and of the SDK's reference as a reader would. One run of the compiler checks the types
 * of all examples. Then each runs as its own process, against one cluster that `meshmq dev` started. The first string of
 * each console.log call must appear in the output. Meanwhile, tutorial.js follows the tutorial with its own cluster.
 *
 * An example is a code block in the language `ts`. With `ts browser`, it runs with the package's browser build.
 * A block in `js excerpt` is a part of a program, and does not run by itself.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { compile, makeProject, readBlocks, serversAt, Terminal } from './manual.js'
import { expect, root, runChecks, succeed } from './run.js'
import { checkTutorial } from './tutorial.js'

const PORT = 7241
/** The first port of `meshmq dev`, as the examples have it. */
const GUIDE_PORT = 7101

const pages = [...guidePages(), ...referencePages(), 'docs/migrate/from-bullmq.md']
const examples = pages.flatMap(readExamples)
const project = makeProject()
const cluster = new Terminal(`node_modules/.bin/meshmq dev --port ${PORT}`, { cwd: project })
const tutorial = checkTutorial()

try {
  await runChecks([
    [`the types of ${examples.length} examples`, compileExamples],
    ['the cluster', () => cluster.waitFor('Ctrl-C')],
    ...examples.map((example) => [example.title, () => runExample(example)]),
  ])
} finally {
  await Promise.all([cluster.stop(), tutorial])
  rmSync(project, { recursive: true, force: true })
}

/** The tutorial's files form one project, which tutorial.js checks. */
function guidePages() {
  const names = readdirSync(path.join(root, 'docs/guide')).filter((name) => name !== 'tutorial.md')
  return names.map((name) => `docs/guide/${name}`)
}

/** The pages in the table of the reference's index that is headed "The SDK". */
function referencePages() {
  const index = readFileSync(path.join(root, 'docs/reference/README.md'), 'utf8')
  const section = index.split(/^## /m).find((each) => each.startsWith('The SDK\n'))
  const pages = [...section.matchAll(/\]\(([\w-]+\.md)\)/g)].map(([, page]) => path.join('docs/reference', page))
  if (pages.length === 0) throw new Error('the section "The SDK" of docs/reference/README.md links to no page')
  return pages
}

function readExamples(page) {
  // A program of BullMQ itself does not use the SDK. test/frameworks runs such programs.
  const blocks = readBlocks(page).filter(
    ({ language, text }) => /^(js|ts)\b/.test(language) && language !== 'js excerpt' && !text.includes("from 'bullmq'"),
  )
  // The compiler's errors name the file, so its name tells the page.
  const name = page.replace(/^docs\/|\.md$/g, '').replaceAll('/', '-')
  return blocks.map((block, i) => ({ ...block, title: `${page}: ${block.heading}`, name: `${name}-${i + 1}` }))
}

async function compileExamples() {
  expect(examples.length > 30, 'the examples were not found')
  for (const { name, text } of examples) {
    const moved = text.replaceAll(/(?<=127\.0\.0\.1:)710[1-3]/g, (port) => PORT + Number(port) - GUIDE_PORT)
    writeFileSync(path.join(project, `${name}.ts`), moved)
  }
  await compile(project)
}

async function runExample({ name, language, text }) {
  expect(language.startsWith('ts'), 'examples are written in TypeScript')
  const options = { cwd: project, env: { MESHMQ_SERVERS: serversAt(PORT) }, timeoutMs: 30_000 }
  const flags = language === 'ts browser' ? browserFlags() : []
  const { stdout, stderr } = await succeed(process.execPath, [...flags, `out/${name}.js`], options)
  expect(stderr === '', `unexpected output on standard error\n${stderr}`)
  for (const [, words] of text.matchAll(/console\.log\('([^']+)'/g)) {
    expect(stdout.includes(words), `it does not print '${words}'\n${stdout}`)
  }
  expect(stdout !== '', 'it prints nothing')
}

function browserFlags() {
  // Before version 22 Node has the browsers' WebSocket only behind a flag, and prints a warning.
  const socket = globalThis.WebSocket === undefined ? ['--experimental-websocket', '--no-warnings'] : []
  return ['--conditions', 'browser', ...socket]
}
