/** The resident size of the process, for code that must go on while no file descriptor is free. */

let lastBytes = 0

/** Linux has the figure in a file. While that cannot be opened, this returns the previous figure. */
export function residentBytes(): number {
  try {
    lastBytes = process.memoryUsage.rss()
  } catch {
    // The shortage is reported where the node accepts clients or opens its files.
  }
  return lastBytes
}
