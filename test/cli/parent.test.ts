/** How a parent process with an IPC channel stops `meshmq start`, on systems with and without signals. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { DEV_CHILD_VARIABLE } from '../../node/cli/local/node-process.ts'
import { freePortRow, realDiskFolder } from '../support/place.ts'
import { program } from './run-cli.ts'

/** Calls `act` before the node has started, and resolves with the node's exit code and its log. */
async function runNode(act: (child: ChildProcess) => void, env = {}) {
  const [data, listen] = [realDiskFolder(), `127.0.0.1:${await freePortRow(1)}`]
  const args = ['start', '--id', 'n1', '--listen', listen, '--data', data, '--cluster', `n1=ws://${listen}`]
  const child = spawn(process.execPath, [program, ...args], { env, stdio: ['ignore', 'pipe', 'inherit', 'ipc'] })
  onTestFinished(() => {
    child.kill('SIGKILL')
    rmSync(data, { recursive: true, force: true, maxRetries: 10 })
  })
  act(child)
  const [[code], log] = await Promise.all([once(child, 'exit'), text(child.stdout!)])
  return { code, log }
}

it('the message shutdown stops a node gracefully, even if it arrives during the start', async () => {
  const ended = await runNode((child) => child.send('shutdown'))
  expect(ended).toEqual({ code: 0, log: expect.stringContaining('stops gracefully by="its parent process"') })
})

it('a node of meshmq dev stops if its parent was gone before it had started', async () => {
  const ended = await runNode((child) => child.disconnect(), { [DEV_CHILD_VARIABLE]: '1' })
  expect(ended).toEqual({ code: 0, log: expect.stringContaining('by="the end of its parent process"') })
})
