/** Finds the program and the SDK of a built checkout of meshmq. */
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

export interface Build {
  readonly version: string
  readonly program: string
  readonly sdk: string
}

/** Tells the process of a role which checkout to load the SDK from. */
export const BUILD_VARIABLE = 'BENCH_BUILD'

const ownRoot = fileURLToPath(new URL('..', import.meta.url))

/** Reads the paths from the checkout's package.json. Throws if the checkout is not built. */
export function readBuild(root = ownRoot): Build {
  const manifest = path.resolve(root, 'package.json')
  const { version, bin, main } = existsSync(manifest) ? JSON.parse(readFileSync(manifest, 'utf8')) : ({} as never)
  if (bin?.meshmq === undefined) throw new Error(`${root} is not a checkout of meshmq`)
  const program = path.resolve(root, bin.meshmq)
  if (!existsSync(program)) throw new Error(`${program} is missing: run 'npm run build' first`)
  return { version, program, sdk: path.resolve(root, main) }
}
