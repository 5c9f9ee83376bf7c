/**
 * Checks that this Node can run the program. An older one would fail later with an obscure error, or hang.
 *
 * This file has no imports, and uses no syntax that an old Node cannot read.
 */

/** The oldest supported version of Node, the same as `engines` in package.json. */
const MAJOR = 20
const MINOR = 19

/** `version` is process.versions.node. Returns undefined if that Node is new enough. */
export function problemOfNode(version: string): string | undefined {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  if (major > MAJOR || (major === MAJOR && minor >= MINOR)) return undefined
  return `meshmq needs Node ${MAJOR}.${MINOR} or later, this is Node ${version}: install a newer one (https://nodejs.org)`
}
