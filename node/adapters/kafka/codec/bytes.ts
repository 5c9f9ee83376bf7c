/** The primitive types of Kafka's requests and responses. They are the same as those of its record batches. */
export { ByteReader, ByteWriter, DecodeError } from '../../../record-batches/bytes.ts'
