/** Encodes the subscriptions and assignments of classic Kafka consumers. */

export type TopicPartitions = readonly (readonly [topic: string, partitions: readonly number[]])[]

const int16 = (value: number): number[] => [value >> 8, value & 255]
const int32 = (value: number): number[] => [0, 0, ...int16(value)]
const text = (value: string): number[] => [...int16(value.length), ...Buffer.from(value)]
const list = (items: readonly number[][]): number[] => [...int32(items.length), ...items.flat()]
const listed = (all: TopicPartitions): number[] =>
  list(all.map(([topic, partitions]) => [...text(topic), ...list(partitions.map(int32))]))

export function classicSubscription(topics: readonly string[], owned: TopicPartitions = []): Buffer {
  return Buffer.from([...int16(1), ...list(topics.map(text)), ...int32(0), ...listed(owned)])
}

export function classicAssignment(assigned: TopicPartitions, userData: readonly number[] = []): Buffer {
  return Buffer.from([...int16(0), ...listed(assigned), ...int32(userData.length), ...userData])
}
