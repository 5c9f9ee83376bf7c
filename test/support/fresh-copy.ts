/**
 * Loads a module and all sources that it imports once more, as a second installation of the package would.
 * `vi.resetModules` does the same, but needs vitest's module runner, which takes seconds to compile the product again.
 */

let copies = 0

/** `file` is a path from the root of the repository. The module hooks pass the query on to its imports. */
export function importFreshCopy<Module>(file: string): Promise<Module> {
  return import(new URL(`../../${file}?copy=${++copies}`, import.meta.url).href)
}
