/** Keeps the stages that have passed on a commit, in data/checks/COMMIT.json, so that the full check can go on. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const root = path.resolve(import.meta.dirname, '..')
const git = (...args) => spawnSync('git', args, { cwd: root, encoding: 'utf8' }).stdout?.trim() ?? ''

/** Empty outside a git checkout. */
export const commit = git('rev-parse', 'HEAD')
const file = path.join(root, 'data/checks', `${commit}.json`)

/** A result counts only if the files were those of the commit both before and after the stage. */
export function isAtCommit() {
  return commit !== '' && git('rev-parse', 'HEAD') === commit && git('status', '--porcelain') === ''
}

/** The results by the names of their stages. */
export function keptResults() {
  return isAtCommit() && existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
}

/** A failure replaces an earlier pass, so that the stage runs again. */
export function keep(result) {
  if (!isAtCommit()) return
  mkdirSync(path.dirname(file), { recursive: true })
  writeFileSync(`${file}.new`, JSON.stringify({ ...keptResults(), [result.name]: result }, undefined, 2))
  renameSync(`${file}.new`, file)
}
