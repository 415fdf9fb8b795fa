# noise_disks.py FILE: inspects 1,000 disks of seeded noise, written to FILE in turn. Prints the count of each result.
import hashlib
import json
import sys
from collections import Counter

from inspect_disk import inspect_disk

SIZE = 2 << 20

# Offsets and values of ext4 and a backup of it, an MBR, Minix, HFS, HFS+, NILFS, a Sun label and two RAID formats.
MAGIC_NUMBERS = [
    (1080, b"\x53\xef"),
    ((1 << 20) + 56, b"\x53\xef"),
    (510, b"\x55\xaa"),
    (1040, b"\x8f\x13"),
    (1024, b"BD"),
    (1024, b"H+"),
    (1030, b"\x34\x34"),
    (508, b"\xda\xbe"),
    (SIZE - 512, b"JM"),
    (SIZE - 512, b"\x55\xaa"),
]


def inspect_noise(path: str, seed: int) -> str:
    with open(path, "wb") as disk:
        disk.write(hashlib.shake_128(b"%d" % seed).digest(SIZE))
        if seed >= 500:
            offset, magic = MAGIC_NUMBERS[seed % len(MAGIC_NUMBERS)]
            disk.seek(offset)
            disk.write(magic)
    return inspect_disk(path)


print(json.dumps(Counter(inspect_noise(sys.argv[1], seed) for seed in range(1000))))
