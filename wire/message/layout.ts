/** How the bytes of a message (message.ts) begin. */

/** The bit of the first byte that stands for properties. */
export const HAS_PROPERTIES = 1
/** The properties begin here, behind the first byte and their length. */
export const PROPERTIES_AT = 5
