/** The types of bundle-commonjs.js, for the tests. */
export function bundleCommonJs(from: string, folder: string): Promise<void>
