/** Shared by the checks: runs a program to its end, and prints one line for each check. */
import { spawn } from 'node:child_process'
import path from 'node:path'
import process from 'node:process'

export const root = path.resolve(import.meta.dirname, '..')

/**
 * Resolves with the exit code (null if a signal ended the program) and the output. The program is killed after
 * `timeoutMs`. Its standard input is closed from the start.
 */
export function run(command, args, { cwd = root, env = {}, timeoutMs = 120_000 } = {}) {
  return new Promise((resolve, reject) => {
    const stdio = ['ignore', 'pipe', 'pipe']
    const child = spawn(command, args, { cwd, env: { ...process.env, NO_COLOR: '1', ...env }, stdio })
    const timer = setTimeout(() => child.kill('SIGKILL'), timeoutMs)
    let stdout = ''
    let stderr = ''
    child.stdout.setEncoding('utf8').on('data', (text) => {
      stdout += text
    })
    child.stderr.setEncoding('utf8').on('data', (text) => {
      stderr += text
    })
    child.on('error', reject)
    child.on('close', (code) => {
      clearTimeout(timer)
      resolve({ code, stdout, stderr })
    })
  })
}

/** Thrown if a check fails. The message is the whole report. */
export class CheckFailed extends Error {}

export function expect(condition, message) {
  if (!condition) throw new CheckFailed(message)
}

/** Runs a program that must end with exit code 0. Returns its output. */
export async function succeed(command, args, options) {
  const { code, stdout, stderr } = await run(command, args, options)
  expect(code === 0, `${command} ${args.join(' ')}\nexit code ${code ?? 'none: killed'}\n${stdout}${stderr}`)
  return { stdout, stderr }
}

/** Runs a program that must succeed, print `done` last, and print nothing on standard error, where warnings go. */
export async function runCleanly(command, args, options) {
  const { stdout, stderr } = await succeed(command, args, options)
  expect(stderr === '', `unexpected output on standard error:\n${stderr}`)
  expect(stdout.endsWith('done\n'), `the program did not reach its end:\n${stdout}`)
}

/**
 * Runs all named checks one after another, prints a line for each, and sets the exit code. If a check needs the result
 * of another one, make them one check.
 */
export async function runChecks(checks) {
  let failures = 0
  for (const [name, check] of checks) {
    const from = performance.now()
    try {
      await check()
      console.log(`ok    ${name} (${((performance.now() - from) / 1000).toFixed(1)} s)`)
    } catch (error) {
      failures++
      console.error(`FAIL  ${name}\n${error instanceof CheckFailed ? error.message : error.stack}`)
    }
  }
  if (failures > 0) {
    console.error(`${failures} of ${checks.length} checks failed`)
    process.exitCode = 1
  }
}
