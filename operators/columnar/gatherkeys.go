package columnar

// Gather sets k to the keys of the given rows of src, reusing k's memory. Keys are usually
// short, so each is copied as two words, which the padding after Data allows.
func (k *Keys) Gather(src *Keys, rows []int32) {
	k.Hash = resize(k.Hash, len(rows))
	k.Partition = resize(k.Partition, len(rows))
	k.Off = resize(k.Off, len(rows)+1)
	size := int32(0)
	for j, i := range rows {
		k.Hash[j] = src.Hash[i]
		k.Partition[j] = src.Partition[i]
		k.Off[j] = size
		size += src.Off[i+1] - src.Off[i]
	}
	k.Off[len(rows)] = size
	k.reserve(int(size))
	from, to := src.Data[:cap(src.Data)], k.Data[:cap(k.Data)]
	for j, i := range rows {
		key, at := src.Off[i], k.Off[j]
		n := src.Off[i+1] - key
		if n <= keySlack && int(key)+keySlack <= len(from) {
			*(*[keySlack]byte)(to[at:]) = *(*[keySlack]byte)(from[key:])
			continue
		}
		copy(to[at:], from[key:key+n])
	}
}
