/** The types of bundle-library.js, for the guard and the tests. */
export function bundleLibrary(folder: string): Promise<void>
