"""Templates to record output for."""

from itertools import product

LISTS = (
    "GetAllInterfaces",
    "GetDefaultInterfaces",
    "GetPrivateInterfaces",
    "GetPublicInterfaces",
)
TEXTS = ("GetPrivateIP", "GetPrivateIPs", "GetPublicIP", "GetPublicIPs")
ATTRIBUTES = (
    *("string", "type", "address", "binary", "first_usable", "hex", "host", "last_usable"),
    *("mask_bits", "netmask", "network", "octets", "port", "size", "broadcast", "uint32"),
    *("uint128", "path", "name", "flags", "Address", "nonsense"),
)
SORTS = (
    *("address", "default", "name", "port", "private", "size", "type", "+type,+address"),
    *("default,-type,size", "private,-size,address", "-type,name,-address", " Type , size "),
    "nonsense",
)
CRITERIA = {
    "address": (r"^10\.", "::", "/24$", "^(172|192)", "(", r"\d+\.0\.0\.1"),
    "flag": (
        *("up", "down", "loopback", "broadcast", "multicast", "point-to-point", "forwardable"),
        *("global unicast", "link-local unicast", "link-local multicast", "unspecified"),
        *("interface-local multicast", "forwardable|up", "up|broadcast", "UP|loopback", "nonsense"),
    ),
    "name": ("^eth", "lo", "eth0|eth1", "^$", "[", "eth[0-9]+$"),
    "network": (
        *("10.0.0.0/8", "10.20.0.0/16|fd00::/8", "::/0", "0.0.0.0/0", "10.20.0.5", "fe80::/10"),
        *("127.0.0.1/8", "10.20.0.0/24", "[fd00::]", "10.0.0.0/99"),
    ),
    "port": ("0", "80", "^$", "("),
    "rfc": (
        *("919", "1112", "1122", "1918", "2544", "2765", "2928", "3056", "3068", "3171", "3330"),
        *("3849", "3927", "4038", "4193", "4291", "4380", "4773", "4843", "5180", "5735", "5737"),
        *("6052", "6333", "6598", "6666", "6890", "7335", "4294967295", "1918|6598", "1", "x", ""),
    ),
    "size": ("8", "16", "24", "32", "64", "128", "33", "129", "x", "-1"),
    "type": ("IP", "IPv4", "IPv6", "unix", "ipv4|ipv6", "IP|IPv4", "IPv5", "ipv4,ipv6"),
    "nonsense": ("x",),
}
MATHS = {
    "address": ("+1", "-1", "+256", "-256", "+16777217", "+4294967294", "-4278190082", "1", "+x"),
    "network": ("+2", "-2", "+4278255368", "-4278190088", "+1", "-1", "2", "+0x1"),
    "mask": ("0", "8", "16", "24", "28", "32", "33", "+8", "x"),
    "nonsense": ("+1",),
}

LIBRARY = (
    # Based on the `template` package documentation.
    *("{{ GetAllInterfaces }}", "{{ GetDefaultInterfaces }}", "{{ GetPrivateIP }}"),
    *("{{ GetPrivateIPs }}", "{{ GetPublicIP }}", "{{ GetPublicIPs }}"),
    '{{ GetPrivateInterfaces | sort "default" | join "address" " " }}',
    '{{ GetPublicInterfaces | sort "default" | join "name" " " }}',
    '{{ GetInterfaceIP "eth0" }}',
    '{{ GetInterfaceIPs "eth0" }}',
    '{{ GetPrivateInterfaces | sort "default,-type,size,+address" }}',
    '{{ GetPrivateInterfaces | exclude "type" "IPv6" }}',
    '{{ GetAllInterfaces | sort "default,-type,address" | unique "name" }}',
    "{{ GetPrivateInterfaces | limit 1 }}",
    '{{ GetPrivateInterfaces | offset "-2" | limit 1 }}',
    '{{ GetPrivateInterfaces | include "type" "IP" | math "address" "+256" | attr "address" }}',
    '{{ GetPrivateInterfaces | include "type" "IP" | math "address" "-256" | attr "address" }}',
    '{{ GetPrivateInterfaces | include "type" "IP" | math "network" "+2" | attr "address" }}',
    '{{ GetPrivateInterfaces | include "type" "IP" | math "network" "-2" | attr "address" }}',
    '{{ GetPrivateInterfaces | include "type" "IP" | math "mask" "24" | attr "address" }}',
    '{{ GetPrivateInterfaces | include "flags" "forwardable|up" | include "type" "IPv4"'
    ' | math "network" "+2" | attr "address" }}',
    '{{ GetAllInterfaces | exclude "flags" "up" | attr "address" }}',
    '{{ range GetAllInterfaces | sort "+type,+address" -}}\n'
    '  {{ Attr "address" . }} in {{ Attr "network" . }}/{{ Attr "size" . }}\n{{- end }}',
    '{{ GetAllInterfaces | include "flags" "forwardable" | join "address" " " }}',
    # Based on the `sockaddr` command documentation.
    '{{GetAllInterfaces | include "flags" "forwardable" | include "up" | attr "address"}}',
    '{{GetDefaultInterfaces | sort "type,size" | include "RFC" "6890" | limit 1'
    ' | join "address" " "}}',
    '{{GetAllInterfaces | include "network" "172.14.6.0/24" | attr "address"}}',
    '{{GetPrivateInterfaces | join "type" " "}}',
    '{{. | include "rfc" "1918" | print | len | lt 2}}',
    '{{with $ifSet := include "name" "lo" . }}{{ range include "type" "IPv6" $ifSet'
    ' | sort "address" | reverse}}{{ . }} {{end}}{{end}}',
    '{{. | include "name" "lo" | include "type" "IPv6" | sort "address" | join "address" " "}}',
    # Based on the library's tests.
    '{{GetAllInterfaces | include "name" "lo" | printf "%v"}}',
    "{{",
    '{{GetDefaultInterfaces | include "type" "IPv4" | attr "name" }}',
    '{{. | include "name" "^(eth|lo)0?$" | exclude "name" "^eth0$" | sort "type"'
    ' | sort "address" | join "address" " " }}',
    '{{. | include "type" "IPv4|IPv6" | include "name" "^lo$" | sort "type" | sort "address" }}',
    '{{range . | include "type" "IP" | include "name" "^lo$"}}{{.Name}} {{.SockAddr}} {{end}}',
    '{{. | exclude "type" "IPv4" | sort "address" | unique "name" | join "name" " "}}'
    ' {{range . | exclude "type" "IPv4" | include "name" "^lo$"}}{{.SockAddr}} {{end}}',
    '{{with $ifSet := include "type" "IPv4" . | include "name" "^lo$"}}'
    "{{range $ifSet }}{{.Name}} {{end}}{{range $ifSet}}{{.SockAddr}} {{end}}{{end}}",
    '{{with $ifAddrs := . | exclude "rfc" "1918" | include "name" "lo" | sort "type,address" }}'
    "{{range $ifAddrs }}{{.Name}}/{{.SockAddr.NetIP}} {{end}}{{end}}",
    '{{. | exclude "rfc" "1918" | include "name" "lo" | sort "type,address" | len | eq 3}}',
    '{{(. | include "rfc" "1918" | attr "name")}}',
    '{{. | include "type" "IPv4" | include "rfc" "1918" | print | len | eq (len "[]")}}',
    '{{. | include "type" "IPv4" | include "rfc" "99999999999" | print | len | eq (len "[]")}}',
    '{{with $ifSet := include "name" "lo" . }}{{ range include "type" "IPv4" $ifSet'
    ' | sort "address"}}{{ .SockAddr }} {{end}}{{ range include "type" "IPv6" $ifSet'
    ' | sort "address"}}{{ .SockAddr }} {{end}}{{end}}',
    '{{ . | include "name" "lo" | sort "type,-address" | join "address" " " }}',
    '{{. | include "name" "lo" | include "type" "IPv6" | sort "address" | limit 1 | len}}',
    '{{. | include "name" "lo" | include "flag" "up" | sort "-type,+address" | attr "address" }}',
    '{{ with $ip := . | include "rfc" "1918|6598" | sort "address" | attr "address" -}}\n'
    "  {{ if ($ip | len) gt 0 }}{{ print $ip }}{{/* the lowest */}}{{ end }}\n{{- end }}",
    '{{ range . | math "address" "+16777217" | sort "+type,+address" -}}\n'
    '  {{ attr "address" . }} in {{ attr "network" . }} of {{ attr "size" . }};\n{{- end }}',
)

SYNTAX = (
    # Syntax of text/template.
    "plain",
    "",
    "{{}}",
    "{{ }}",
    "a {{- 1 -}} b",
    "a {{ 1 }} b",
    "a  {{- /* gone */ -}}  b",
    "{{/* gone */}}b",
    "{{ -3 }}",
    "{{- 3 }}",
    '{{ "a\\tb\\x41\\u00e9\\101\\"" }}',
    r'{{ "\d" }}',
    r"{{ `\d" + '"` }}',
    "{{ 'a' }}",
    '{{ "a }}',
    "{{ `a }}",
    "{{ 0x10 }} {{ 010 }} {{ 0 }} {{ 0b11 }} {{ +7 }}",
    "{{ 08 }}",
    "{{ 12a }}",
    "{{ true }} {{ false }}",
    "{{ nil }}",
    "{{ GetMagic }}",
    "{{ . | }}",
    "{{ | len }}",
    '{{ 3 | "a" }}',
    "{{ ( len . }}",
    "{{ len . ) }}",
    "{{ len }}",
    "{{ len 3 }}",
    "{{ len . . }}",
    "{{ $x }}",
    "{{ $x := 3 }}{{ $x }}",
    "{{ $x := 3 }}{{ $x = 4 }}{{ $x }}",
    "{{ $x := 1 }}{{ if true }}{{ $x = 2 }}{{ $x := 3 }}{{ $x }}{{ end }}{{ $x }}",
    "{{ $x = 4 }}",
    "{{ len $ }} {{ with 3 }}{{ len $ }} {{ . }}{{ end }}",
    "{{ range $i, $a := limit 2 . }}{{ $i }}:{{ $a.Name }};{{ end }}",
    "{{ range $a := limit 2 . }}{{ $a.Name }};{{ end }}",
    "{{ range limit 0 . }}x{{ else }}none{{ end }}",
    "{{ range 3.5 }}x{{ end }}",
    '{{ range "abc" }}x{{ end }}',
    "{{ if limit 0 . }}a{{ else if limit 1 . }}b{{ else }}c{{ end }}",
    '{{ with "" }}a{{ else }}b{{ end }}',
    "{{ if true }}a",
    "{{ end }}",
    "{{ else }}",
    "{{ if }}a{{ end }}",
    "{{ if true }}a{{ else }}b{{ else }}c{{ end }}",
    "{{ if not true }}a{{ else }}b{{ end }}",
    '{{ and 1 0 "x" }} {{ or 0 "" "x" }} {{ or 0 "" }}',
    '{{ eq 1 1 }} {{ eq 1 2 1 }} {{ ne 1 2 }} {{ eq "a" "b" }}',
    "{{ lt 1 2 }} {{ le 2 2 }} {{ gt 1 2 }} {{ ge 1 2 }}",
    '{{ eq 1 "a" }}',
    "{{ lt true false }}",
    '{{ lt "a" "b" }}',
    '{{ print 1 2 "a" "b" 3 4 }}',
    '{{ println "a" 1 }}',
    '{{ printf "%s-%d-%v-%q-%5d|%-5d|%05d|%%" "a" 1 true "q" 7 7 7 }}',
    "{{ (index . 0).Name }}",
    "{{ index . 99 }}",
    "{{ (index . 0).Nonsense }}",
    "{{ .Name }}",
    '{{ (index . 0).Attr "address" }}',
    "{{ with index . 0 }}{{ .Name }} {{ .MTU }} {{ .Flags }} {{ .SockAddr.Maskbits }}{{ end }}",
    "{{ with index . 0 }}{{ .SockAddr.Network }} {{ .SockAddr.FirstUsable }}"
    " {{ .SockAddr.LastUsable }} {{ .SockAddr.Octets }} {{ .SockAddr.Host }}{{ end }}",
    '{{ GetPrivateIP | include "type" "IP" }}',
    '{{ include "type" "IP" }}',
    "{{ limit -1 . }}",
    "{{ limit 99 . | len }}",
    "{{ offset 99 . }}",
    "{{ offset 1 . | len }} {{ offset -1 . | len }} {{ offset 0 . | len }}",
    '{{ GetInterfaceIP "nonsense" }}',
    '{{ GetInterfaceIP "(" }}',
    '{{ GetInterfaceIP "eth." }}',
    '{{ GetInterfaceIP "lo" }}',
    '{{ GetInterfaceIPs "lo" }}',
    '{{GetInterfaceIP "eth0"}}:4648',
    '{{ . | unique "flags" }}',
    '{{ . | sort "name" | unique "Name" | join "name" "," }}',
    '{{ . | sort "address" | unique "address" | join "address" "," }}',
    '{{GetAllInterfaces|include "type" "IPv4"|limit 1|attr "address"}}',
)


def all_templates() -> list[str]:
    """Return all templates, without duplicates."""
    found = [*LIBRARY, *SYNTAX]
    found += (f'{{{{ {source} | join "string" " " }}}}' for source in LISTS)
    found += (f"{{{{ {source} }}}}" for source in TEXTS)
    for name in ATTRIBUTES:
        found.append(f'{{{{ . | include "type" "IPv4" | join "{name}" "," }}}}')
        found.append(f'{{{{ . | include "type" "IPv6" | join "{name}" "," }}}}')
        found.append(f'{{{{ . | attr "{name}" }}}}')
    for clause, sign in product(SORTS, ("", "+", "-")):
        found.append(f'{{{{ . | sort "{sign}{clause}" | join "string" " " }}}}')
    for criterion, values in CRITERIA.items():
        for value, function in product(values, ("include", "exclude")):
            found.append(f'{{{{ . | {function} "{criterion}" `{value}` | join "string" " " }}}}')
    for operation, values in MATHS.items():
        for value, kind in product(values, ("IPv4", "IPv6")):
            found.append(
                f'{{{{ . | include "type" "{kind}" | math "{operation}" "{value}"'
                ' | join "string" " " }}'
            )
    return list(dict.fromkeys(found))
