/** The first bytes of a message (message.ts): flags, and the length of its properties. */

export const HAS_PROPERTIES = 1
/** Flag: only the bytes of the body count toward `maxBytes` of a queue. Since machine version 5. */
export const COUNTS_BODY_ONLY = 2
/** Flag: the properties have dead-letter records (dead-letter-history.ts). */
export const HAS_HISTORY = 4
/** Flag: the message has AMQP's properties, but no AMQP port has checked them (raw-message.ts). */
export const IS_UNCHECKED = 8
/** The byte at which a message's properties begin. One byte of flags and four with their length come first. */
export const PROPERTIES_AT = 5
