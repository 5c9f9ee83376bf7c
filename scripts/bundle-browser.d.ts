/** The types of bundle-browser.js, for the tests. */
export function bundleSdk(dist: string): Promise<void>
