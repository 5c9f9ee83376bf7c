/**
 * Follows docs/guide/tutorial.md: saves its files, checks their types, and runs its commands, including the test and
 * the killed leader.
 *
 * Three things differ from what a reader does. The packages are linked and not installed (check-packaging.js installs
 * the tarball). The cluster has other ports. And the leader is killed after a certain order instead of after a sleep.
 */
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { compile, makeProject, readBlocks, serversAt, Terminal } from './manual.js'
import { expect, run, runChecks, succeed } from './run.js'

const PAGE = 'docs/guide/tutorial.md'
const PORT = 7245

const blocks = readBlocks(PAGE)
const blocksIn = (wanted) => blocks.filter(({ language }) => language === wanted).map(({ text }) => text.trim())
const commands = blocksIn('sh').slice(1) // the first block installs the packages
const [startCluster, startServices, placeOrder, runTest, killLeader, showStatus] = commands
/** The project's folder, and the environment of the commands that run in it. */
let options
let cluster
let services

export async function checkTutorial() {
  // In offline mode npx fails if a command is not installed, instead of downloading it.
  options = { cwd: makeProject(), env: { MESHMQ_SERVERS: serversAt(PORT), npm_config_offline: 'true' } }
  cluster = new Terminal(`${startCluster} --port ${PORT}`, options)
  const checks = [
    ['this script knows all commands', () => expect(commands.length === 6, commands.join('\n'))],
    ['the types of the files', saveAndCompile],
    [startCluster, () => cluster.waitFor('Ctrl-C')],
    [startServices, openShop],
    [placeOrder, placeFirstOrder],
    [runTest, passTest],
    ['a killed leader loses no order', placeOrdersAndKillLeader],
    [showStatus, reportKilledNode],
  ]
  try {
    await runChecks(checks.map(([name, check]) => [`${PAGE}: ${name}`, check]))
  } finally {
    await Promise.all([services?.stop(), cluster.stop()])
    rmSync(options.cwd, { recursive: true, force: true })
  }
}

/** The first line of each block is a comment with the name of its file. */
async function saveAndCompile() {
  for (const text of blocksIn('ts')) {
    const name = /^\/\/ ([\w.]+\.ts)\n/.exec(text)?.[1]
    expect(name !== undefined, `this block names no file:\n${text}`)
    writeFileSync(path.join(options.cwd, name), text)
  }
  await compile(options.cwd)
}

async function openShop() {
  services = new Terminal(startServices, options)
  await services.waitFor('the shop is open')
}

async function placeFirstOrder() {
  await succeed('bash', ['-c', placeOrder], options)
  for (const line of blocksIn('text')[0].split('\n')) await services.waitFor(`${line}\n`)
}

async function passTest() {
  const { stdout } = await succeed('bash', ['-c', runTest], options)
  expect(/^\S+ pass 1$/m.test(stdout), `the test did not run\n${stdout}`)
}

async function placeOrdersAndKillLeader() {
  const [, placeOrders, count] = /^(.* (\d+)) &\nsleep \d+ && kill -9 \d+$/.exec(killLeader) ?? []
  expect(placeOrders !== undefined, `this script does not understand:\n${killLeader}`)
  // On a busy machine, the leader may have changed since the cluster's start.
  const { leader } = await (await fetch(`http://127.0.0.1:${PORT}/status`)).json()
  const pid = new RegExp(`^ +${leader} .* pid (\\d+)`, 'm').exec(cluster.printed)?.[1]
  expect(pid !== undefined, `the leader ${leader} has no process id in\n${cluster.printed}`)

  services.printed = ''
  const checkout = new Terminal(placeOrders, options)
  await checkout.waitFor('placed order 3\n')
  process.kill(Number(pid), 'SIGKILL')
  await cluster.waitFor('2 of 3')
  await checkout.waitFor(`placed order ${count}\n`)
  expect((await checkout.ended) === 0, `the checkout has failed\n${checkout.printed}`)
  for (let id = 1; id <= Number(count); id++) {
    for (const step of ['charged 21 for order', 'packed order', 'mailed receipt']) {
      await services.waitFor(`${step} ${id}\n`)
    }
  }
}

async function reportKilledNode() {
  const { stdout, stderr } = await run('bash', ['-c', showStatus], options)
  expect(/^n\d +down /m.test(stdout) && /^n\d +leader /m.test(stdout), `it prints\n${stdout}${stderr}`)
}
