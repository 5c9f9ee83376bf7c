/** The package's version, read from its own package.json, so that source, build and status agree. */
import { createRequire } from 'node:module'

export function packageVersion(): string {
  // An application's bundle in CommonJS has no `import.meta.url`.
  const { version } = createRequire(import.meta.url ?? __filename)('meshmq/package.json') as { version: string }
  return version
}
