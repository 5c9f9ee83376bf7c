/** The releases whose nodes, SDKs and CLIs work together. The release script moves both numbers. */

/** The release that this build is, or will become. A client names it in its hello. */
export const RELEASE = '0.9.0'
export const PREVIOUS_RELEASE = '0.8.0'
