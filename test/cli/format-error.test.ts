/** Tests how a command reports a failure: in one line, which ends with the root cause. */
import { mkdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { codeOf, explain } from '../../node/cli/io/format-error.ts'
import { MeshError } from '../../wire/errors.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { runCli } from './run-cli.ts'

describe('a failure', () => {
  it('is reported with all its causes, in order', () => {
    const disk = new Error('IO error: store/LOCK: No space left on device')
    const level = new Error('Database failed to open', { cause: disk })
    const failure = new Error('the store cannot be opened', { cause: level })
    expect(explain(failure)).toBe(
      'the store cannot be opened: because Database failed to open: because IO error: store/LOCK: No space left on device',
    )
  })

  it('does not repeat a cause that its message quotes', () => {
    const cause = new Error('Unexpected token')
    expect(explain(new MeshError('Validation', 'no JSON: Unexpected token', { cause }))).toBe(
      'no JSON: Unexpected token',
    )
  })

  it('is reported even if its causes form a cycle', () => {
    const [first, second] = [new Error('first'), new Error('second')]
    first.cause = second
    second.cause = first
    expect(explain(first)).toBe('first: because second')
  })

  it('is reported even if a cause is no error, or has no message', () => {
    expect(explain(new Error('it failed', { cause: 'a hunch' }))).toBe('it failed: because a hunch')
    const wordless = Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' })
    expect(explain(new Error('it failed', { cause: wordless }))).toBe('it failed: because ECONNREFUSED')
    expect(explain('a string')).toBe('a string')
  })

  it('of the operating system shows its code once', () => {
    const failure = Object.assign(new Error("ENOENT: no such file, open 'x'"), { code: 'ENOENT' })
    expect([codeOf(failure), explain(failure)]).toEqual(['ENOENT', "no such file, open 'x'"])
  })
})

it('comes with a stack that names the sources, if MESHMQ_DEBUG is set', async () => {
  const { stderr } = await runCli(['start'], { environment: { MESHMQ_DEBUG: '1' } })
  expect(stderr).toMatch(/ at gatherOptions \(\S+\/node\/cli\/local\/start-options\.ts:\d+:\d+\)\n/)
})

describe('a stack within the program', () => {
  /** Runs a command that fails, with a module that is loaded before the program. */
  const runWith = (module: string) => {
    const environment = { NODE_OPTIONS: `--import "data:text/javascript,${encodeURIComponent(module)}"` }
    return runCli(['start'], { environment })
  }

  it('is read without its source map, as Node does with the error that ends a connection', async () => {
    const { stdout, stderr } = await runWith(`
      import fs from 'node:fs'
      import { syncBuiltinESMExports } from 'node:module'
      const { readFileSync } = fs
      fs.readFileSync = (file, ...options) => {
        if (String(file).endsWith('.map')) process.stdout.write('read a map')
        return readFileSync(file, ...options)
      }
      syncBuiltinESMExports()
      const write = process.stderr.write.bind(process.stderr)
      process.stderr.write = (text) => write(text + new Error('read').stack)`)
    expect(stderr).toMatch(/ at printError \(file:/)
    expect(stdout).toBe('')
  })

  it('names the sources if the error ends the process', async () => {
    const { stderr } = await runWith(`
      process.stderr.write = () => {
        const error = new Error('nobody catches this')
        setImmediate(() => { throw error })
      }`)
    expect(stderr).toMatch(/ at printError \(\S+\/node\/cli\/program\.ts:\d+:\d+\)\n/)
  })
})

it('start says why a store cannot be opened, on one line, without a stack', async () => {
  const directory = realDiskFolder()
  const [port] = await freePorts(1)
  // LevelDB cannot write its lock. That is an error of the disk, and not of the stored data.
  mkdirSync(path.join(directory, 'n1', 'store', 'LOCK'), { recursive: true })
  const place = ['--listen', `127.0.0.1:${port}`, '--data', path.join(directory, 'n1')]
  const { code, stderr } = await runCli(['start', '--id', 'n1', ...place, '--cluster', `n1=ws://127.0.0.1:${port}`])
  rmSync(directory, { recursive: true, force: true })
  expect(code).toBe(1)
  expect(stderr).toMatch(/^meshmq: StorageFailed: the store in \S+ cannot be opened: because [^\n]*: Is a directory\n$/)
})
