/**
 * Checks that this Node can run the program. An older one would fail later with an obscure error, or hang.
 *
 * This file has no imports, and uses no syntax that an old Node cannot read.
 */

/** The oldest supported version of Node, the same as `engines` in package.json. */
const MAJOR = 26

/** `version` is process.versions.node. Returns undefined if that Node is new enough. */
export function problemOfNode(version: string): string | undefined {
  if (Number.parseInt(version, 10) >= MAJOR) return undefined
  return `meshmq needs Node ${MAJOR} or later, this is Node ${version}: install a newer one (https://nodejs.org)`
}
