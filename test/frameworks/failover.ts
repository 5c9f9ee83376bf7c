/**
 * Runs programs of sentinel-programs/ through the death of the leader. Each gets the sentinels' ports in `SENTINELS`,
 * and starts one worker. For each line of its input it runs a batch of jobs, and prints their results.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { expect } from 'vitest'
import { CliProcess } from '../cli/run-cli.ts'
import { agreedLeader } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { freePortRow, realDiskFolder } from '../support/place.ts'

/** `interpreters` has the interpreter of each program, by the name of its file. */
export async function runThroughFailover(interpreters: Record<string, string>, signal: AbortSignal): Promise<void> {
  const [port, data] = [await freePortRow(9), realDiskFolder()]
  const ports = ['--port', port, '--redis-port', port + 3, '--redis-sentinel-port', port + 6].map(String)
  const dev = new CliProcess(['dev', ...ports, '--data', data])
  closeAfterTest({
    async close() {
      dev.child.kill('SIGTERM')
      await dev.ended()
      rmSync(data, { recursive: true, force: true })
    },
  })
  await dev.printed(/Ctrl-C stops it/)

  const env = { ...process.env, SENTINELS: [6, 7, 8].map((i) => port + i).join(), PYTHONDONTWRITEBYTECODE: '1' }
  const programs = Object.entries(interpreters).map(([name, interpreter]) => {
    const file = path.join(import.meta.dirname, 'sentinel-programs', name)
    const child = spawn(interpreter, [file], { env, signal, killSignal: 'SIGINT', stdio: ['pipe', 'pipe', 'inherit'] })
    const ended = once(child, 'close').catch(() => {})
    closeAfterTest({ close: async () => void (await Promise.all([child.stdin.end(), ended])) })
    return { name, input: child.stdin, lines: createInterface(child.stdout)[Symbol.asyncIterator]() }
  })
  async function runBatch(numbers: number[]): Promise<void> {
    for (const { input } of programs) input.write(`${JSON.stringify(numbers)}\n`)
    for (const { name, lines } of programs) {
      expect(JSON.parse((await lines.next()).value ?? 'null'), name).toEqual(numbers.map((n) => n * n))
    }
  }

  await runBatch([1, 2, 3])
  const leader = await agreedLeader([0, 1, 2].map((i) => `ws://127.0.0.1:${port + i}`))
  process.kill(Number(new RegExp(`${leader} .* pid (\\d+)`).exec(dev.stdout)![1]), 'SIGKILL')
  await dev.printed(/2 of 3 go on/)
  await runBatch([4, 5, 6])
}
