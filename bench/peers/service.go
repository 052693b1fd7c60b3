package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// servicePart runs the compiler, so it runs only if -parts names it.
const servicePart = "service"

const serviceMain = `package main

func main() {
	if err := serve("engine"); err != nil {
		panic(err)
	}
}
`

// buildService builds examples/checkout in dir, and returns the program. A command cannot be imported, so an overlay
// gives it millrace.go and a main function that answers the commands of a process.
func buildService(ctx context.Context, dir string) (string, error) {
	found, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/millrace/millrace").Output()
	if err != nil {
		return "", fmt.Errorf("the part %s must run in Millrace's repository: go list: %w", servicePart, err)
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {
		"examples/checkout/main.go":  filepath.Join(dir, "main.go"),
		"examples/checkout/serve.go": "bench/peers/millrace.go",
	}})
	if err != nil {
		return "", err
	}
	if err := writeFiles(dir, map[string][]byte{"main.go": []byte(serviceMain), "overlay.json": overlay}); err != nil {
		return "", err
	}
	program := filepath.Join(dir, "checkout")
	build := exec.CommandContext(ctx, "go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "-o", program, "./examples/checkout")
	build.Dir = strings.TrimSpace(string(found))
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return "", fmt.Errorf("build examples/checkout: %w", err)
	}
	return program, nil
}
