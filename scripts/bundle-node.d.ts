/** The types of bundle-node.js, for the guard and the tests. */
export function bundleForNode(dist: string): Promise<string>
