/** What repairs of the only voter keep, and what they say about the rest. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { repairNode, startNode } from '../../node/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { runCli } from './run-cli.ts'

function folder(): string {
  const made = realDiskFolder()
  closeAfterTest({ close: async () => rmSync(made, { recursive: true, force: true }) })
  return made
}

/** Starts the node, appends the messages `from` to `to`, each in a log entry of its own, and stops with a checkpoint. */
async function run(dataDir: string, from = 0, to = 0, beforeStop = () => {}) {
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const cluster = { n1: `ws://${listen}` }
  const node = await startNode({
    id: 'n1',
    listen,
    dataDir,
    cluster,
    segmentBytes: 2 * 1024 * 1024,
    thread: false,
    logger: false,
  })
  try {
    await node.ready()
    const client = await node.connect()
    const queue = client.queue('mail')
    await queue.declare()
    for (let n = from; n < to; n++) await queue.send(`letter ${n};`)
    const { ready } = await queue.stats()
    const last = (await queue.peek({ max: 100 }).catch(() => [])).at(-1)?.body
    await client.close()
    beforeStop()
    return { ready, last }
  } finally {
    await node.stop()
  }
}

function damage(dataDir: string, letter: number): void {
  const file = path.join(dataDir, 'wal', '0000000000000001.wal')
  const bytes = readFileSync(file)
  bytes[bytes.indexOf(`letter ${letter};`)]! ^= 1
  writeFileSync(file, bytes)
}

const breakStore = (dataDir: string) => writeFileSync(path.join(dataDir, 'store', 'CURRENT'), 'nonsense')
const removeStore = (dataDir: string) => rmSync(path.join(dataDir, 'store'), { recursive: true })
const accept = (dataDir: string) => repairNode(dataDir, { acceptLoss: true })
const bodies = (count: number) =>
  expect.stringContaining(`the bodies of ${count} stored message${count === 1 ? ',' : 's'}`)

/** Ten messages, of which the fourth is damaged and its loss accepted. */
async function repairedOnce() {
  const dataDir = folder()
  await run(dataDir, 0, 10)
  damage(dataDir, 3)
  const { losses, checkpointCopy } = await accept(dataDir)
  expect(losses).toEqual([bodies(1)])
  return { dataDir, copy: checkpointCopy! }
}

it.for([breakStore, removeStore])('later repairs keep the messages behind accepted damage (%#)', async (loseStore) => {
  const { dataDir } = await repairedOnce()
  await run(dataDir, 10, 15)
  loseStore(dataDir)
  expect((await accept(dataDir)).losses).toEqual([bodies(1)])
  expect(await run(dataDir, 15, 20)).toMatchObject({ ready: 20 })
  damage(dataDir, 17)
  expect((await accept(dataDir)).losses).toEqual([bodies(2)])
  loseStore(dataDir)
  expect((await accept(dataDir)).losses).toEqual([bodies(2)])
  expect(await run(dataDir)).toMatchObject({ ready: 20 })
})

it.for(['deleted', 'damaged', 'of another node'])(
  'says how much is lost if the saved checkpoint is %s',
  async (how) => {
    const { dataDir, copy } = await repairedOnce()
    if (how === 'damaged') breakStore(copy)
    else rmSync(copy, { recursive: true })
    if (how === 'of another node') cpSync((await repairedOnce()).copy, copy, { recursive: true })
    breakStore(dataDir)
    const { findings, losses } = await accept(dataDir)
    expect(findings.slice(0, 2)).toEqual([
      'the store is damaged as a whole',
      expect.stringContaining('fails its checksum'),
    ])
    expect(losses).toEqual([expect.stringMatching(/^at least \d+ log entries .* have 6 published messages/)])
    expect(await run(dataDir)).toEqual({ ready: 3, last: 'letter 2;' })
  },
)

it.for(['deleted', 'damaged', 'older than the damage'])('saves the checkpoint again if its copy is %s', async (how) => {
  let { dataDir, copy } = await repairedOnce()
  await run(dataDir, 10, 15)
  if (how === 'older than the damage') {
    damage(dataDir, 12)
    copy = (await accept(dataDir)).checkpointCopy!
  }
  expect(await accept(dataDir)).toMatchObject({ findings: [], accepted: false })
  if (how === 'damaged') breakStore(copy)
  else rmSync(copy, { recursive: true })
  const findings = [expect.stringContaining('no copy of the checkpoint')]
  expect(await repairNode(dataDir)).toMatchObject({ findings, accepted: false })
  expect(await accept(dataDir)).toMatchObject({ findings, losses: [], checkpointCopy: expect.any(String) })
  expect(await accept(dataDir)).toMatchObject({ findings: [], accepted: false })
  breakStore(dataDir)
  await accept(dataDir)
  expect(await run(dataDir)).toMatchObject({ ready: 15 })
})

it('prints the entries and messages that a cut gives up, and counts them only once', async () => {
  const [running, dataDir] = [folder(), folder()]
  // The copy of a running node has no checkpoint.
  await run(running, 0, 10, () => cpSync(running, dataDir, { recursive: true }))
  damage(dataDir, 7)
  const { stdout } = await runCli(['repair', '--data', dataDir, '--accept-loss'])
  expect(stdout).toMatch(/Given up:\n {2}at least \d+ log entries \(\d+ to \d+\).* 2 published messages.*\n\nAccepted/)
  expect(await run(dataDir)).toMatchObject({ ready: 7 })
  breakStore(dataDir)
  expect((await runCli(['repair', '--data', dataDir, '--accept-loss'])).stdout).toContain('No data was given up.')
  expect(await run(dataDir)).toMatchObject({ ready: 7 })
})

it('says that it cannot count the entries of a log that is gone, and counts the bodies', async () => {
  const dataDir = folder()
  await run(dataDir, 0, 10)
  for (const name of readdirSync(path.join(dataDir, 'wal'))) rmSync(path.join(dataDir, 'wal', name))
  expect((await accept(dataDir)).losses).toEqual([
    expect.stringMatching(/^any log entries after entry \d+/),
    bodies(10),
  ])
})
