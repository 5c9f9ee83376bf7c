/** The releases whose data this folder keeps, oldest first. It keeps the program of the newest one only. */
import { hasAllRuns } from '../support/property.ts'

export const RELEASES = [
  { release: 'dd7a707', version: '0.1.0', machineVersion: 3 },
  { release: 'a87c527', version: '0.2.0', machineVersion: 4 },
  { release: '56ef0fa7', version: '0.3.0', machineVersion: 5 },
  { release: 'b61466cc', version: '0.4.0', machineVersion: 6 },
  { release: '83b3fad7', version: '0.5.0', machineVersion: 7 },
  { release: '60a3deff', version: '0.6.0', machineVersion: 8 },
  { release: '6b67c119', version: '0.7.0', machineVersion: 9 },
  { release: '874101c1', version: '0.8.0', machineVersion: 10 },
] as const

export type Release = (typeof RELEASES)[number]

export const NEWEST_RELEASE: Release = RELEASES.at(-1)!

/** The files that only the newest release has. The release script deletes them when it records the next one. */
export const PROGRAM_FILES = ['chart.tar.gz', 'declarations.tar.gz', 'package.tgz']

export function releasesFrom(version: Release['version']): Release[] {
  return RELEASES.slice(RELEASES.findIndex((each) => each.version === version))
}

/** For a costly test with a case for each release: only the last case, unless MESHMQ_RUNS is `all`. */
export function newestOrAll<Case>(cases: readonly Case[]): Case[] {
  return cases.slice(hasAllRuns ? 0 : -1)
}
