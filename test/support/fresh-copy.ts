/**
 * Loads a module and all sources that it imports once more, as a second installation of the package would.
 * `vi.resetModules` does the same, but needs vitest's module runner, which takes seconds to compile the product again.
 */
import { registerHooks } from 'node:module'

let copies = 0

/** `file` is a path from the root of the repository. */
export function importFreshCopy<Module>(file: string): Promise<Module> {
  return import(new URL(`../../${file}?copy=${++copies}`, import.meta.url).href)
}

// A copy passes its query on to its imports. They skip the next hook, since that of vitest would report each import to
// its main process. That takes time, and fails the run if a report is still unanswered when a test file ends.
registerHooks({
  resolve(specifier, context, nextResolve) {
    if (specifier.startsWith('node:')) return { url: specifier, shortCircuit: true }
    if (!/^\.\.?\/.*\.ts$/.test(specifier)) return nextResolve(specifier, context)
    const query = /\?copy=\d+$/.exec(context.parentURL!)?.[0] ?? ''
    return { url: new URL(specifier, context.parentURL).href + query, shortCircuit: true }
  },
})
