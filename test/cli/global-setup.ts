/** Bundles the command line once for a run of vitest. All projects and test files of the run use that bundle. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import type { TestProject } from 'vitest/node'

declare module 'vitest' {
  interface ProvidedContext {
    cliProgram: string
  }
}

const root = path.resolve(import.meta.dirname, '../..')

export async function setup({ vitest }: TestProject): Promise<(() => void) | undefined> {
  if ('cliProgram' in vitest.getProvidedContext()) return undefined
  // Inside the package, so that the bundle finds its dependencies.
  const data = path.join(root, 'data')
  mkdirSync(data, { recursive: true })
  const folder = mkdtempSync(path.join(data, 'test-cli-'))
  const { bundleForNode } = await import('../../scripts/bundle-node.js')
  vitest.provide('cliProgram', await bundleForNode(folder))
  return () => rmSync(folder, { recursive: true, force: true })
}
